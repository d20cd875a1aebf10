//! Tests of invalid fault targets and times.

use insta::assert_snapshot;

use super::*;

#[test]
fn invalid_fault_targets_are_rejected() {
    let output = errors_after(&[
        ("service: \"shop\", percent", "service: \"shpo\", percent"),
        ("region: \"eu\", zone: 1", "region: \"eo\", zone: 1"),
        ("pool: \"small\"", "pool: \"smal\""),
        ("region: \"eu\", zone: 1", "region: \"eu\", zone: 2"),
        ("region: \"eu\", zone: 1", "zone: 1"),
        ("count: 1", "count: 0"),
        ("percent: \"50%\"", "percent: \"0%\""),
        ("percent: \"50%\"", "percent: \"150%\""),
        ("percent: \"50%\"", "percent: \"50%\", count: 2"),
    ]);
    assert_snapshot!(output, @r#"
    error[E008]: unknown service "shpo"
      --> shop.ron:37:41
       |
    37 |         (what: Crash, target: (service: "shpo", percent: "50%"), when: At("10min")),
       |                                         ^^^^^^ at faults[1].target.service
       |
       = help: did you mean `shop`? (known: shop, stock)

    error[E008]: unknown region "eo"
      --> shop.ron:36:44
       |
    36 |         (what: LoseNodes, target: (region: "eo", zone: 1), when: At("5min"), lasts: "5min"),
       |                                            ^^^^ at faults[0].target.region
       |
       = help: did you mean `eu`? (known: us, eu)

    error[E008]: unknown node pool "smal"
      --> shop.ron:38:38
       |
    38 |         (what: Drain, target: (pool: "smal", count: 1), when: At("15min")),
       |                                      ^^^^^^ at faults[2].target.pool
       |
       = help: did you mean `small`? (known: big, small)

    error[E007]: `zone` must be between 0 and 1, found 2
      --> shop.ron:36:56
       |
    36 |         (what: LoseNodes, target: (region: "eu", zone: 2), when: At("5min"), lasts: "5min"),
       |                                                        ^ at faults[0].target.zone

    error[E003]: zone 1 is ambiguous, because the scenario has several regions
      --> shop.ron:36:42
       |
    36 |         (what: LoseNodes, target: (zone: 1), when: At("5min"), lasts: "5min"),
       |                                          ^ at faults[0].target.zone
       |
       = help: add `region: …` (known: us, eu)

    error[E007]: `count` must be at least 1
      --> shop.ron:38:54
       |
    38 |         (what: Drain, target: (pool: "small", count: 0), when: At("15min")),
       |                                                      ^ at faults[2].target.count

    error[E007]: `percent` must be greater than 0%
      --> shop.ron:37:58
       |
    37 |         (what: Crash, target: (service: "shop", percent: "0%"), when: At("10min")),
       |                                                          ^^^^ at faults[1].target.percent

    error[E007]: must be at most 100%, found 150%
      --> shop.ron:37:58
       |
    37 |         (what: Crash, target: (service: "shop", percent: "150%"), when: At("10min")),
       |                                                          ^^^^^^ at faults[1].target.percent

    error[E007]: `count` and `percent` cannot both be set
      --> shop.ron:37:58
       |
    37 |         (what: Crash, target: (service: "shop", percent: "50%", count: 2), when: At("10min")),
       |                                                          ^^^^^ at faults[1].target.percent
    "#);
}

#[test]
fn invalid_fault_times_are_rejected() {
    let output = errors_after(&[
        ("At(\"5min\")", "At(\"30min\")"),
        ("lasts: \"5min\"", "lasts: \"0s\""),
        (
            "what: Crash, target: (service: \"shop\", percent: \"50%\"), when: At(\"10min\")",
            "what: Reclaim(\"30s\"), when: At(\"10min\"), lasts: \"5min\"",
        ),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: 30min must be before the end of the run (30min)
      --> shop.ron:36:66
       |
    36 |         (what: LoseNodes, target: (region: "eu", zone: 1), when: At("30min"), lasts: "5min"),
       |                                                                  ^^ at faults[0].when

    error[E007]: `lasts` must be greater than 0s; omit it to last until the end of the run
      --> shop.ron:36:85
       |
    36 |         (what: LoseNodes, target: (region: "eu", zone: 1), when: At("5min"), lasts: "0s"),
       |                                                                                     ^^^^ at faults[0].lasts

    error[E007]: reclaimed nodes are removed permanently; remove this field
      --> shop.ron:37:58
       |
    37 |         (what: Reclaim("30s"), when: At("10min"), lasts: "5min"),
       |                                                          ^^^^^^ at faults[1].lasts
    "#);
}
