//! Runs the recipes at the end of `docs/learn/tour.md`.

use crate::harness::{Lab, finish, namespace, path_to_program};

const TOUR: &str = include_str!("../../docs/learn/tour.md");

#[test]
#[ignore = "needs namespaces and jq"]
fn every_recipe_works() {
    // The recipes use the default ports, so they need their own network namespace.
    namespace::inside(|| {
        let (_, section) = TOUR.split_once("\n## Recipes\n").unwrap();
        let recipes: Vec<&str> = section.split("\n### ").skip(1).collect();
        assert_eq!(recipes.len(), 4);
        for recipe in recipes {
            let (title, text) = recipe.split_once('\n').unwrap();
            let script = text.split("```bash\n").nth(1).unwrap().split("```").next().unwrap();
            let lab = Lab::new();
            let mut bash = lab.tool("bash");
            let run =
                finish(bash.args(["-c", script]).env("PATH", path_to_program()).spawn().unwrap());
            assert_eq!(run.code, Some(0), "{title}: {run:?}");
            lab.until_empty();
        }
    });
}
