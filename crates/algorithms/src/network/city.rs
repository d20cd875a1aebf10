//! Cities in which regions can be placed, and the latency between them. One-way latency is half the round-trip time.
//!
//! A table covers fourteen cities. Its values are median TCP connect times between AWS regions, published by
//! cloudping.co for the year to 8 April 2022, averaged over both directions and rounded to 0.1 ms. San Francisco is
//! us-west-1. The values include real routing detours: Cape Town reaches São Paulo via the northern hemisphere, five
//! times slower than a direct cable. New York and Toronto use the values of nearby Ashburn and Montreal.
//!
//! Lagos has no cloud region, so its latencies are computed from the great-circle distance at 100 km/ms, half the speed
//! of light in fibre. That gives a round trip of 100 ms to London, against 99 ms measured.
//!
//! The cities outside the table host AWS, Google Cloud or Azure regions, whose names are accepted as aliases. The
//! latency between two such cities is estimated from their great-circle distance. Each city is matched with the nearest
//! city in the table, and the latency per kilometre between those two matches is applied. If both have the same match,
//! the fibre route is assumed to be twice the great-circle distance.

use std::fmt;

use sim_core::SimDuration;

/// A city in which a region can be placed, stored as an index into `CITIES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct City(u8);

/// The number of cities at the start of `CITIES` that have a row in the latency table.
const MEASURED: usize = 14;

/// Each city's name, latitude, longitude and space-separated aliases, which include cloud region names.
#[rustfmt::skip]
const CITIES: [(&str, f64, f64, &str); 82] = [
    ("tokyo", 35.68, 139.69, "ap-northeast-1 asia-northeast1 japaneast"),
    ("singapore", 1.35, 103.82, "ap-southeast-1 asia-southeast1 southeastasia"),
    ("mumbai", 19.08, 72.88, "ap-south-1 asia-south1 westindia bombay"),
    ("sydney", -33.87, 151.21, "ap-southeast-2 australia-southeast1 australiaeast"),
    ("london", 51.51, -0.13, "eu-west-2 europe-west2 uksouth"),
    ("paris", 48.86, 2.35, "eu-west-3 europe-west9 francecentral"),
    ("frankfurt", 50.11, 8.68, "eu-central-1 europe-west3 germanywestcentral"),
    ("stockholm", 59.33, 18.07, "eu-north-1 europe-north2"),
    ("ashburn", 39.04, -77.49, "us-east-1 us-east4 eastus eastus2 virginia northern-virginia"),
    ("san-francisco", 37.77, -122.42, "us-west-1 westus california silicon-valley"),
    ("sao-paulo", -23.55, -46.63, "sa-east-1 southamerica-east1 brazilsouth"),
    ("montreal", 45.50, -73.57, "ca-central-1 northamerica-northeast1"),
    ("cape-town", -33.92, 18.42, "af-south-1 southafricawest"),
    ("lagos", 6.52, 3.38, ""),
    ("new-york", 40.71, -74.01, "nyc"),
    ("toronto", 43.65, -79.38, "northamerica-northeast2 canadacentral"),
    ("quebec", 46.81, -71.21, "canadaeast"),
    ("calgary", 51.05, -114.07, "ca-west-1"),
    ("moncks-corner", 33.20, -80.01, "us-east1 south-carolina"),
    ("atlanta", 33.75, -84.39, "eastus3 georgia"),
    ("columbus", 39.96, -83.00, "us-east-2 us-east5 ohio"),
    ("chicago", 41.88, -87.63, "northcentralus illinois"),
    ("des-moines", 41.59, -93.62, "centralus"),
    ("council-bluffs", 41.26, -95.86, "us-central1 iowa"),
    ("dallas", 32.78, -96.80, "us-south1"),
    ("san-antonio", 29.42, -98.49, "southcentralus texas"),
    ("cheyenne", 41.14, -104.82, "westcentralus wyoming"),
    ("salt-lake-city", 40.76, -111.89, "us-west3 utah"),
    ("phoenix", 33.45, -112.07, "westus3 arizona"),
    ("las-vegas", 36.17, -115.14, "us-west4 nevada"),
    ("los-angeles", 34.05, -118.24, "us-west2"),
    ("portland", 45.52, -122.68, "us-west-2 us-west1 oregon"),
    ("seattle", 47.61, -122.33, "westus2 washington"),
    ("queretaro", 20.59, -100.39, "mx-central-1 northamerica-south1 mexicocentral"),
    ("rio-de-janeiro", -22.91, -43.17, "brazilsoutheast"),
    ("santiago", -33.45, -70.67, "southamerica-west1 chilecentral"),
    ("dublin", 53.35, -6.26, "eu-west-1 northeurope ireland"),
    ("cardiff", 51.48, -3.18, "ukwest"),
    ("amsterdam", 52.37, 4.90, "westeurope"),
    ("groningen", 53.22, 6.57, "europe-west4 eemshaven netherlands"),
    ("brussels", 50.85, 4.35, "europe-west1 belgiumcentral belgium"),
    ("marseille", 43.30, 5.37, "francesouth"),
    ("madrid", 40.42, -3.70, "europe-southwest1 spaincentral"),
    ("zaragoza", 41.65, -0.89, "eu-south-2 spain"),
    ("zurich", 47.38, 8.54, "eu-central-2 europe-west6 switzerlandnorth"),
    ("geneva", 46.20, 6.14, "switzerlandwest"),
    ("milan", 45.46, 9.19, "eu-south-1 europe-west8 italynorth"),
    ("turin", 45.07, 7.69, "europe-west12"),
    ("berlin", 52.52, 13.40, "europe-west10 germanynorth"),
    ("vienna", 48.21, 16.37, "austriaeast"),
    ("warsaw", 52.23, 21.01, "europe-central2 polandcentral"),
    ("copenhagen", 55.68, 12.57, "denmarkeast"),
    ("oslo", 59.91, 10.75, "norwayeast"),
    ("stavanger", 58.97, 5.73, "norwaywest"),
    ("gavle", 60.67, 17.14, "swedencentral"),
    ("hamina", 60.57, 27.20, "europe-north1 finland"),
    ("tel-aviv", 32.09, 34.78, "il-central-1 me-west1 israelcentral"),
    ("manama", 26.23, 50.59, "me-south-1 bahrain"),
    ("doha", 25.29, 51.53, "me-central1 qatarcentral"),
    ("dammam", 26.43, 50.10, "me-central2"),
    ("dubai", 25.20, 55.27, "me-central-1 uaenorth"),
    ("abu-dhabi", 24.45, 54.38, "uaecentral"),
    ("johannesburg", -26.20, 28.05, "africa-south1 southafricanorth"),
    ("delhi", 28.61, 77.21, "asia-south2 new-delhi"),
    ("pune", 18.52, 73.86, "centralindia"),
    ("hyderabad", 17.39, 78.49, "ap-south-2"),
    ("chennai", 13.08, 80.27, "southindia"),
    ("bangkok", 13.76, 100.50, "ap-southeast-7"),
    ("kuala-lumpur", 3.139, 101.69, "ap-southeast-5 malaysiawest"),
    ("jakarta", -6.21, 106.85, "ap-southeast-3 asia-southeast2 indonesiacentral"),
    ("hong-kong", 22.32, 114.17, "ap-east-1 asia-east2 eastasia"),
    ("taipei", 25.03, 121.57, "ap-east-2 taiwan"),
    ("changhua", 24.08, 120.54, "asia-east1"),
    ("shanghai", 31.23, 121.47, "chinaeast chinaeast2"),
    ("beijing", 39.90, 116.41, "cn-north-1 chinanorth chinanorth2"),
    ("zhongwei", 37.51, 105.19, "cn-northwest-1 ningxia"),
    ("seoul", 37.57, 126.98, "ap-northeast-2 asia-northeast3 koreacentral"),
    ("busan", 35.18, 129.08, "koreasouth"),
    ("osaka", 34.69, 135.50, "ap-northeast-3 asia-northeast2 japanwest"),
    ("melbourne", -37.81, 144.96, "ap-southeast-4 australia-southeast2 australiasoutheast"),
    ("canberra", -35.28, 149.13, "australiacentral australiacentral2"),
    ("auckland", -36.85, 174.76, "ap-southeast-6 newzealandnorth"),
];

/// Pairs of a city without latency measurements and the nearby city whose measurements it uses.
const MEASURED_NEIGHBORS: [(&str, &str); 2] = [("new-york", "ashburn"), ("toronto", "montreal")];

/// The one-way latency from each measured city to those listed before it, in microseconds.
#[rustfmt::skip]
const ONE_WAY_MICROS: [&[u64]; MEASURED] = [
    &[], // tokyo
    &[37_200], // singapore
    &[65_900, 29_900], // mumbai
    &[55_400, 46_800, 74_600], // sydney
    &[105_200, 85_700, 56_800, 132_800], // london
    &[108_200, 82_300, 53_300, 139_800, 5_000], // paris
    &[112_600, 78_500, 60_800, 134_100, 8_300, 5_200], // frankfurt
    &[122_300, 88_600, 71_000, 147_900, 16_500, 15_000, 11_300], // stockholm
    &[73_200, 107_200, 93_800, 99_500, 38_500, 41_500, 45_300, 55_100], // ashburn
    &[54_200, 88_600, 116_500, 69_400, 73_100, 71_700, 75_400, 86_600, 31_300], // san-francisco
    &[128_900, 162_100, 150_800, 156_500, 94_400, 99_000, 102_600, 109_200, 58_200, 88_400], // sao-paulo
    &[72_200, 105_400, 95_100, 99_100, 39_600, 42_800, 46_200, 54_700, 8_200, 39_900, 63_500], // montreal
    &[179_900, 107_200, 82_600, 207_000, 75_100, 78_800, 82_100, 90_300, 111_600, 146_700, 168_700, 114_800], // cape-town
    &[134_700, 111_400, 76_200, 155_200, 50_100, 47_100, 48_700, 60_000, 84_700, 125_600, 63_700, 89_300, 47_700], // lagos
];

impl City {
    /// Returns all cities, starting with those that have measured latencies.
    pub fn all() -> impl Iterator<Item = City> + Clone {
        (0..CITIES.len() as u8).map(City)
    }

    /// The name in scenario files: "new-york".
    pub fn name(self) -> &'static str {
        CITIES[usize::from(self.0)].0
    }

    /// Finds a city by its name or by a cloud region name. Names are normalised, so "São Paulo" matches "sao-paulo".
    pub fn named(name: &str) -> Option<City> {
        let wanted: String = name.trim().to_lowercase().chars().map(normalize_char).collect();
        City::all().find(|city| {
            let (name, .., others) = CITIES[usize::from(city.0)];
            name == wanted || others.split(' ').any(|other| !other.is_empty() && other == wanted)
        })
    }

    /// How long a message takes from one city to the other; `None` within a city.
    pub fn one_way(self, other: City) -> Option<SimDuration> {
        if self == other {
            return None;
        }
        let micros = measured(self.row(), other.row()).map(|micros| micros as f64);
        let micros = micros.unwrap_or_else(|| estimated(self, other, self.nearest(), other.nearest()));
        Some(SimDuration::from_micros(micros.round() as u64))
    }

    /// The city's row in the latency table, if it has one.
    fn row(self) -> Option<usize> {
        let beside = MEASURED_NEIGHBORS.iter().find(|(name, _)| *name == self.name()).map(|(_, measured)| *measured);
        (0..MEASURED).find(|&row| CITIES[row].0 == beside.unwrap_or(self.name()))
    }

    /// Returns the latency table row of the nearest city that has measured latencies.
    fn nearest(self) -> usize {
        let by_distance = |first: &usize, second: &usize| {
            kilometres(self, City(*first as u8)).total_cmp(&kilometres(self, City(*second as u8)))
        };
        self.row().or_else(|| (0..MEASURED).min_by(by_distance)).expect("some cities have measured latencies")
    }
}

/// The latency per kilometre of unmeasured routes, which corresponds to half the speed of light in fibre.
const MICROS_PER_KM: f64 = 10.0;

/// The latency between two rows of the table in microseconds. `None` if either is missing or they are the same.
fn measured(first: Option<usize>, second: Option<usize>) -> Option<u64> {
    let first = first?;
    let second = second?;
    ONE_WAY_MICROS[first.max(second)].get(first.min(second)).copied()
}

/// Estimates the latency from `from` to `to` in microseconds. It multiplies their distance by the latency per kilometre
/// between two nearby measured cities, `near_from` and `near_to`.
fn estimated(from: City, to: City, near_from: usize, near_to: usize) -> f64 {
    let pace = measured(Some(near_from), Some(near_to))
        .map_or(MICROS_PER_KM, |micros| micros as f64 / kilometres(City(near_from as u8), City(near_to as u8)));
    pace * kilometres(from, to)
}

/// The great-circle distance.
fn kilometres(from: City, to: City) -> f64 {
    let [(lat1, lon1), (lat2, lon2)] = [from, to].map(|City(number)| {
        let (_, latitude, longitude, _) = CITIES[usize::from(number)];
        (latitude.to_radians(), longitude.to_radians())
    });
    let half = |angle: f64| libm::pow(libm::sin(angle / 2.0), 2.0);
    let haversine = half(lat2 - lat1) + libm::cos(lat1) * libm::cos(lat2) * half(lon2 - lon1);
    2.0 * 6371.0 * libm::asin(haversine.sqrt())
}

/// Removes a letter's accent, and turns spaces and underscores into hyphens.
fn normalize_char(letter: char) -> char {
    match letter {
        ' ' | '_' => '-',
        'á' | 'ã' | 'â' | 'ä' => 'a',
        'é' | 'è' | 'ê' => 'e',
        'í' => 'i',
        'ó' | 'ô' | 'ö' => 'o',
        'ú' | 'ü' => 'u',
        other => other,
    }
}

impl fmt::Display for City {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> City {
        City::named(name).unwrap_or_else(|| panic!("no city {name}"))
    }

    /// The matrix of one-way latencies between all cities, in milliseconds.
    fn latencies() -> Vec<Vec<f64>> {
        let latency = |from: City, to: City| from.one_way(to).map_or(0.0, SimDuration::as_millis_f64);
        City::all().map(|from| City::all().map(|to| latency(from, to)).collect()).collect()
    }

    #[test]
    fn latencies_are_symmetric_and_physically_plausible() {
        let latencies = latencies();
        for (from, to) in City::all().flat_map(|from| City::all().map(move |to| (from, to))) {
            let millis = latencies[usize::from(from.0)][usize::from(to.0)];
            assert_eq!(millis, latencies[usize::from(to.0)][usize::from(from.0)], "{from} to {to}");
            let at_light_speed = kilometres(from, to) / 200.0;
            assert!(from == to || millis > at_light_speed, "{from} to {to}: {millis} ms");
            assert!(millis <= 6.0 * at_light_speed, "{from} to {to}: {millis} ms");
        }
    }

    #[test]
    fn latency_via_a_third_city_is_at_least_half_the_direct_latency() {
        let latencies = latencies();
        for (from, via) in City::all().flat_map(|from| City::all().map(move |via| (from, via))) {
            for to in City::all() {
                let [from_index, via_index, to_index] = [from, via, to].map(|city| usize::from(city.0));
                let direct = latencies[from_index][to_index];
                let there = latencies[from_index][via_index];
                let onward = latencies[via_index][to_index];
                assert!(there + onward >= direct * 0.5, "{from} to {to} over {via}: {there} + {onward}, not {direct}");
            }
        }
    }

    #[test]
    fn estimated_latencies_are_close_to_measured_ones() {
        // Leave-one-out check: estimate each measured city's latencies from those of its nearest neighbour. Skip the
        // table's last city, Lagos, whose values are computed and not measured.
        let mut ratios = Vec::new();
        for from in 0..MEASURED - 1 {
            let others = (0..MEASURED - 1).filter(|&other| other != from);
            let latency =
                |other: &usize| measured(Some(from), Some(*other)).expect("both cities have measured latencies") as f64;
            let distance = |other: &usize| kilometres(City(from as u8), City(*other as u8));
            let near = others.clone().min_by(|first, second| distance(first).total_cmp(&distance(second)));
            let near = near.expect("there are other measured cities");
            for to in others {
                ratios.push(estimated(City(from as u8), City(to as u8), near, to) / latency(&to));
            }
        }
        ratios.sort_by(f64::total_cmp);
        let within = |low, high| ratios.iter().filter(|ratio| (low..high).contains(*ratio)).count() as f64;
        assert!(within(0.8, 1.25) > 0.8 * ratios.len() as f64, "{ratios:.2?}");
        assert!(within(0.3, 2.5) == ratios.len() as f64, "{ratios:.2?}");
    }

    #[test]
    fn lagos_latencies_follow_the_great_circle_distance() {
        let lagos = named("lagos");
        for to in ["tokyo", "mumbai", "london", "new-york", "sao-paulo", "toronto", "cape-town"].map(named) {
            let millis = lagos.one_way(to).map_or(0.0, SimDuration::as_millis_f64);
            assert!((millis - kilometres(lagos, to) / 100.0).abs() < 0.2, "{to}: {millis} ms");
        }
    }

    #[test]
    fn names_and_aliases_resolve_to_their_city() {
        for city in City::all() {
            let (name, .., others) = CITIES[usize::from(city.0)];
            for name in others.split(' ').filter(|other| !other.is_empty()).chain([name]) {
                assert_eq!(City::named(name), Some(city), "{name}");
            }
        }
        for (written, name) in [("São Paulo", "sao-paulo"), ("New York", "new-york"), ("EastUS", "ashburn")] {
            assert_eq!(named(written).name(), name);
        }
        assert_eq!(City::named("atlantis"), None);
        assert_eq!(City::named(""), None);
    }
}
