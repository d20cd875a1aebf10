use sim_core::Seed;

use super::*;
use crate::place::{NodeId, RegionId, ZoneId};

fn place(region: u16, zone: u16, node: u32) -> Place {
    Place { region: RegionId(region), zone: ZoneId(zone), node: NodeId(node) }
}

fn region(name: &str, city: Option<&str>) -> (String, Region) {
    (name.to_owned(), Region { city: city.map(str::to_owned), ..Region::default() })
}

fn constant(millis: u64) -> Distribution {
    Distribution::Constant(SimDuration::from_millis(millis))
}

fn near(millis: u64) -> NetworkSettings {
    NetworkSettings { same_zone: constant(millis), ..NetworkSettings::default() }
}

fn network(settings: &NetworkSettings) -> Network {
    Network::new(settings, &[], &Recordings::default())
}

#[test]
fn latency_depends_on_node_zone_and_region() {
    let regions = [region("us", Some("new-york")), region("eu", Some("london")), region("uk", Some("london"))];
    let link = Link { between: ("eu".to_owned(), "us".to_owned()), latency: constant(40) };
    let settings = NetworkSettings { wan: vec![link], ..NetworkSettings::default() };
    assert_eq!(settings.validate(&regions), Ok(()));
    let network = Network::new(&settings, &regions, &Recordings::default());
    let home = place(0, 0, 0);
    for (other, micros) in [
        (place(0, 0, 0), 20),
        (place(0, 0, 1), 100),
        (place(0, 1, 4), 500),
        (place(1, 3, 9), 40_000),
        (place(2, 6, 18), 38_500),
    ] {
        let expected = Some(SimDuration::from_micros(micros));
        for (from, to) in [(home, other), (other, home)] {
            let route = network.route(from, to);
            assert!(network.routes().any(|known| known == route));
            assert_eq!(network.fixed(route), expected, "{from:?} to {to:?}");
            assert_eq!(network.delay(route, &mut RequestRng::new(1)), expected);
        }
    }
    let micros: Vec<Vec<u64>> =
        network.distances().iter().map(|row| row.iter().map(|span| span.as_nanos() / 1000).collect()).collect();
    assert_eq!(micros, [[500, 40_000, 38_500], [40_000, 500, 500], [38_500, 500, 500]]);
}

#[test]
fn an_instant_network_has_no_latency_and_uses_no_randomness() {
    let network = Network::instant();
    let mut rng = RequestRng::new(7);
    for other in [place(0, 0, 0), place(0, 0, 5), place(0, 2, 9)] {
        let route = network.route(place(0, 0, 0), other);
        assert_eq!(network.fixed(route), Some(SimDuration::ZERO));
        assert_eq!(network.delay(route, &mut rng), Some(SimDuration::ZERO));
    }
    assert_eq!(rng, RequestRng::new(7));
    assert_eq!(network.distances(), [[SimDuration::ZERO]]);
}

#[test]
fn jitter_adds_the_configured_mean_and_is_never_negative() {
    let network = network(&NetworkSettings { jitter: Ratio::new(0.25), ..near(8) });
    let route = network.route(place(0, 0, 0), place(0, 0, 1));
    assert_eq!(network.fixed(route), None);
    let mut rng = RequestRng::new(3);
    let delays: Vec<f64> = (0..100_000).map(|_| network.delay(route, &mut rng).unwrap().as_millis_f64()).collect();
    assert!(delays.iter().all(|&delay| delay >= 8.0));
    let mean = delays.iter().sum::<f64>() / delays.len() as f64;
    assert!((mean - 10.0).abs() < 0.04, "{mean} ms");
}

#[test]
fn a_lost_message_costs_a_round_trip_plus_the_minimum_rto() {
    let network = network(&NetworkSettings { loss: Ratio::new(0.5), ..near(8) });
    let route = network.route(place(0, 0, 0), place(0, 0, 1));
    let mut rng = Seed::new(1).stream("loss");
    let mut counts = [0; 3];
    for _ in 0..10_000 {
        let delay = network.delay(route, &mut RequestRng::new(sim_core::Draw::next_u64(&mut rng))).unwrap();
        // The retransmission timeouts of 216 ms, 432 ms and 864 ms add to the 8 ms latency.
        match delay.as_nanos() / 1_000_000 {
            8 => counts[0] += 1,
            224 => counts[1] += 1,
            656 => counts[2] += 1,
            more => assert!(more >= 1520, "{more} ms"),
        }
    }
    for (count, expected) in counts.into_iter().zip([5_000_i32, 2_500, 1_250]) {
        assert!((count - expected).abs() < 180, "{count}, not {expected}");
    }
}

#[test]
fn validation_errors_name_the_field_path() {
    let check =
        |settings: &NetworkSettings, regions: &[(String, Region)]| settings.validate(regions).unwrap_err().to_string();
    let plain = NetworkSettings::default();
    let unzoned = ("us".to_owned(), Region { city: None, zones: 0 });
    assert!(check(&plain, &[unzoned]).starts_with("regions.us.zones: must be at least 1"));
    let lost = check(&plain, &[region("us", Some("new-yrok"))]);
    assert_eq!(lost, "regions.us.city: unknown city \"new-yrok\"");
    let far = check(&plain, &[region("us", None), region("eu", Some("paris"))]);
    assert!(far.starts_with("regions: the latency between \"us\" and \"eu\" is unknown"), "{far}");
    assert!(
        check(&NetworkSettings { loss: Ratio::new(1.01), ..plain.clone() }, &[])
            .starts_with("network.loss: must be at most 100%, found 101%")
    );
    let link = Link { between: ("us".to_owned(), "moon".to_owned()), latency: constant(1_280) };
    let moon = check(&NetworkSettings { wan: vec![link], ..plain }, &[region("us", None)]);
    assert_eq!(moon, "network.wan[0].between: unknown region \"moon\"");
}

#[test]
fn omitted_network_settings_take_their_defaults() {
    let settings: NetworkSettings =
        crate::test_settings::read(r#"(same_zone: Exponential(mean: "1ms"), jitter: "10%", wan: [(between: ("a", "b"), latency: Constant("9ms"))])"#)
            .unwrap();
    assert_eq!(settings.same_zone, Distribution::Exponential { mean: SimDuration::from_millis(1) });
    assert_eq!(settings.same_node, NetworkSettings::default().same_node);
    assert_eq!(crate::test_settings::read::<Region>("()").unwrap().zones, 3);
    assert!(crate::test_settings::read::<Region>("(citty: None)").is_err());
}
