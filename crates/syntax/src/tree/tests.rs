use proptest::prelude::*;

use super::*;

fn formatted(text: &str) -> String {
    Item::parse(&Source::new("", text)).unwrap().file_like(text)
}

/// Each value without members, with what its mark says.
fn provenance(item: &Item) -> Vec<(String, Option<Provenance>)> {
    let mut found = Vec::new();
    item.walk(&mut |own| {
        found.extend(own.members().is_empty().then(|| (own.compact(), own.mark().map(|mark| mark.provenance.clone()))));
    });
    found
}

#[test]
fn formatting_keeps_comments_and_line_breaks_and_normalises_the_rest() {
    let text = r#"

// Top.
#![enable(implicit_some)]
Scenario (  // Opens.

  name:"a // b",seed : 1,   // Both.


      // Above.
  services:{"web":(replicas:3,/* inline */workers:2,endpoints:{
  "get":[Work("2ms"),],   // guess
  }),},
  list: [
  1
  // Last.

  ]
) // End.

// Below.
"#;
    let expected = r#"// Top.
#![enable(implicit_some)]
Scenario( // Opens.
    name: "a // b", seed: 1, // Both.

    // Above.
    services: { "web": (replicas: 3, /* inline */ workers: 2, endpoints: {
        "get": [Work("2ms")], // guess
    }) },
    list: [
        1,
        // Last.
    ],
) // End.

// Below.
"#;
    assert_eq!(formatted(text), expected);
    assert_eq!(formatted(&text.replace('\n', "\r\n")), expected.replace('\n', "\r\n"));
}

#[test]
fn an_edit_changes_the_provenance_of_no_other_value() {
    let text = "(\n    a: (b: 1, c: \"x // y\"), d: 2, // guess\n    e: 3, f: 4,\n)\n";
    let mut root = Item::parse(&Source::new("", text)).unwrap();
    root.find_mut("a.b").unwrap().replace(Item::new("5"));
    root.set("f", Item::new("6").measured("a\ntrace"));
    let expected = "(
    a: (
        b: 5,
        c: \"x // y\", // guess
    ),
    d: 2, // guess
    e: 3,
    f: 6, // measured: a trace
)
";
    assert_eq!(root.file(), expected);
}

#[test]
fn a_built_value_takes_one_line_if_it_fits() {
    let work = |count| Item::group("Work", '(', vec![Item::group("", '[', vec![Item::string("10ms"); count])]);
    let root = Item::group("", '[', vec![work(2), work(20).guessed()]);
    let long = "        \"10ms\",\n".repeat(20);
    assert_eq!(root.file(), format!("[\n    Work([\"10ms\", \"10ms\"]),\n    Work([\n{long}    ]), // guess\n]\n"));
}

/// A RON value with random white space and comments between all of its tokens.
fn text() -> impl Strategy<Value = String> {
    let blanks = [
        "",
        "",
        "",
        " ",
        "\n",
        "\n\n\n",
        " // guess\n",
        " // é\n",
        "/* c */",
        "/* c\nc */",
        " // measured: m\n",
        "//guess // guess\n",
    ];
    let blank = move || prop::sample::select(blanks.to_vec());
    let literal = prop::sample::select(vec!["1", "Word", "\"a // guess\"", "\"\\\"\"", "r#\"a\nb\"#", "()", "[]"]);
    let value = literal.prop_map(str::to_owned).prop_recursive(4, 30, 4, move |inner| {
        let members = prop::collection::vec((blank(), blank(), inner, blank()), 0..4);
        let brackets =
            prop::sample::select(vec![("(", ")", true), ("N(", ")", false), ("[", "]", false), ("{", "}", true)]);
        (brackets, members, blank()).prop_map(|((open, close, has_keys), members, last)| {
            let member = |(index, (before, between, value, after)): (usize, (&str, &str, String, &str))| {
                let key = if has_keys { format!("k{index}:{between}") } else { String::new() };
                format!("{before}{key}{value}{after},")
            };
            format!("{open}{}{last}{close}", members.into_iter().enumerate().map(member).collect::<String>())
        })
    });
    (blank(), value, blank()).prop_map(|(before, value, after)| format!("{before}{value}{after}"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 5_000, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn formatting_is_idempotent_and_keeps_values_comments_and_guesses(text in text()) {
        let once = formatted(&text);
        prop_assert_eq!(&formatted(&once), &once);
        let [before, after] = [&text, &once].map(|text| Item::parse(&Source::new("", text)).unwrap());
        prop_assert_eq!(before.compact(), after.compact());
        prop_assert_eq!(provenance(&before), provenance(&after), "{}", once);
        for comment in ["// é", "/* c"] {
            prop_assert_eq!(text.matches(comment).count(), once.matches(comment).count(), "{}", once);
        }
    }

    #[test]
    fn printing_keeps_the_provenance_of_every_value_after_edits(text in text(), choices in any::<[u8; 32]>()) {
        let mut root = Item::parse(&Source::new("", &text)).unwrap();
        let mut choices = choices.into_iter().cycle();
        fn edit(item: &mut Item, choices: &mut dyn Iterator<Item = u8>) {
            match choices.next().unwrap() % 6 {
                0 => item.replace(Item::new("7")),
                1 => item.replace(Item::new("[8, 9]").guessed()),
                2 => {}
                _ if item.bracket().is_none() => {}
                _ => item.members_mut().iter_mut().for_each(|member| edit(member, choices)),
            }
        }
        edit(&mut root, &mut choices);
        let printed = root.file();
        prop_assert_eq!(provenance(&Item::parse(&Source::new("", &printed)).unwrap()), provenance(&root), "{}", printed);
    }
}
