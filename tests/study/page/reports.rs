//! The reports of studies in a browser: they fetch nothing and cause no complaint, and all of a table can be seen.

use super::assert_quiet;
use super::browser::Browser;
use crate::harness::Lab;

#[test]
fn a_report_opens_without_a_request_or_a_complaint() {
    let lab = Lab::new();
    lab.ok("compare-strategies random 4 -n 40 --runs 3 --seed 1 --html report.html");
    let file = lab.directory().join("report.html");
    let browser = Browser::start(lab.directory());
    let colour = "return getComputedStyle(document.querySelector('figure > svg polyline')).stroke";
    let mut colours = Vec::new();
    for scheme in ["light", "dark"] {
        browser.screen((1300, 900), scheme, "no-preference");
        browser.open(&file);
        colours.push(browser.eval(colour));
        let lines = browser.eval("return document.querySelectorAll('.legend li').length");
        assert_eq!(lines, 6, "a line for each strategy");
        let hidden = "const table = document.querySelector('.wide');
            return table.scrollWidth - table.clientWidth";
        assert_eq!(browser.eval(hidden), 0, "all columns can be seen");
    }
    assert_ne!(colours[0], colours[1], "a dark page has colours of its own");
    assert_quiet(&browser, &file);
}
