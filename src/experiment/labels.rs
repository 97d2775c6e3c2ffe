//! Shortens the strategies in the labels of cases to the parameters in which they differ.

use std::collections::{BTreeMap, BTreeSet};

use super::Case;

/// Sets [`Case::labels`] on the axis `strategy`, if there is one.
pub(crate) fn shorten(axes: &[String], cases: &mut [Case]) {
    let Some(axis) = axes.iter().position(|axis| axis == "strategy") else { return };
    let labels = shortened(cases.iter().map(|case| case.values[axis].as_str()).collect());
    for case in cases {
        case.labels[axis].clone_from(&labels[&case.values[axis]]);
    }
}

/// Leaves out each `parameter=value` that all of several strategies with one name have.
fn shortened(strategies: BTreeSet<&str>) -> BTreeMap<String, String> {
    let mut by_name: BTreeMap<&str, Vec<(&str, Vec<&str>)>> = BTreeMap::new();
    for text in strategies {
        let (name, parameters) = text.split_once(':').unwrap_or((text, ""));
        by_name.entry(name).or_default().push((text, parameters.split(',').collect()));
    }

    let mut labels = BTreeMap::new();
    for (name, variants) in &by_name {
        let differs = |parameter: &&str| variants.iter().any(|(_, all)| !all.contains(parameter));
        let own = |all: &[&str]| Vec::from_iter(all.iter().copied().filter(differs)).join(",");
        // A bare name would stand for the defaults.
        let is_clear = variants.iter().all(|(_, all)| !own(all).is_empty());
        for (text, all) in variants {
            let label = if is_clear { format!("{name}:{}", own(all)) } else { (*text).into() };
            labels.insert((*text).to_owned(), label);
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(strategies: &str) -> String {
        let labels = shortened(strategies.split(' ').collect());
        Vec::from_iter(strategies.split(' ').map(|it| labels[it].as_str())).join(" ")
    }

    #[test]
    fn shared_parameters_are_left_out() {
        assert_eq!(labels("a:x=1,k=2 a:k=2,x=3 b:k=2"), "a:x=1 a:x=3 b:k=2");
        assert_eq!(labels("a:x=1,k=2,y=1 a:x=2,k=2"), "a:x=1,y=1 a:x=2");
    }

    #[test]
    fn no_label_loses_all_its_parameters() {
        for strategies in
            ["flood push:fanout=3", "a a:x=1", "a:k=2 a:k=2,x=1", "a:x=1,y=2 a:y=2,x=1"]
        {
            assert_eq!(labels(strategies), strategies);
        }
    }
}
