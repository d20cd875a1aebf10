//! Tests that the built-in scenario library works from a folder outside the checkout's `scenarios/`.

use gameday_analysis::built_in;
use gameday_studies::study::Fingerprint;

use crate::support::scratch::Scratch;
use crate::support::{self, SHORT_SCENARIOS};

#[test]
fn every_scenario_is_listed_and_can_be_copied_with_its_data() {
    let scratch = Scratch::new("built-in-copies", "empty", "");
    let list = scratch.expect(0, "list --verbose").split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(built_in::DATA.len(), scratch.files(support::folder().join("data").to_str().unwrap()).len());
    for (name, _) in SHORT_SCENARIOS {
        let original = support::load(name, &[]);
        assert!(list.contains(&format!(" {name} ")) && list.contains(&original.scenario.description), "{name}");
        scratch.expect(0, &format!("new {name}.ron --out {name}.ron"));
        for path in [name, scratch.0.join(format!("{name}.ron")).to_str().unwrap()] {
            assert_eq!(
                Fingerprint::of(&gameday_analysis::load(path, &[]).unwrap()),
                Fingerprint::of(&original),
                "{path}"
            );
        }
    }
    assert!(scratch.read("data/WORLDCUP98-NOTICE.txt").contains("Arlitt"));
}

#[test]
fn a_local_data_file_takes_precedence_over_the_built_in_one_and_is_never_overwritten() {
    let scratch = Scratch::new("built-in-local", "empty", "");
    scratch.expect(0, "run worldcup98 --duration 10s --no-fail");
    scratch.expect(0, "check results/worldcup98/scenario.ron");
    assert!(scratch.0.join("results/worldcup98/data/WORLDCUP98-NOTICE.txt").exists());
    assert!(scratch.expect(3, "run worldcup89").contains("did you mean worldcup98?"));

    scratch.expect(0, "new retry-storm --out hello/copy.ron");
    scratch.expect(0, "compare hello --set duration=2min --reps 2");

    scratch.write("data/worldcup98.csv", "mine\n");
    assert!(scratch.expect(3, "check worldcup98").contains("data/worldcup98.csv"));
    assert!(scratch.expect(1, "new worldcup98 --out copy.ron").contains("differs"));
    assert_eq!(scratch.read("data/worldcup98.csv"), "mine\n");

    for (file, template) in [("black-friday.ron", "hello"), ("black-friday", "retries")] {
        scratch.expect(0, &format!("new {template} --out {file}"));
        assert_eq!(scratch.expect(0, "explain black-friday"), scratch.expect(0, &format!("explain ./{file}")));
    }
}
