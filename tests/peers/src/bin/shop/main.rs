//! A single-purpose simulator of `scripts/benchmark/shop.ron`, as a lower limit for gameday's cost per request.
//!
//! `shop MINUTES` prints the numbers of requests and events. With `--metrics`, it also prints its measurements, which
//! `shop_ratio.py` compares with gameday's. All times are in nanoseconds.

mod cache;
mod calls;
mod cpu;
mod draws;
mod events;
mod measure;
mod system;

use system::{SECOND, SERVICES, WORKLOADS};

fn main() {
    let minutes = std::env::args().nth(1).and_then(|text| text.parse::<u64>().ok());
    let end = minutes.expect("usage: shop MINUTES [--metrics]") * 60 * SECOND;

    let (measure, events) = calls::Shop::new(end).run(end);

    println!("requests {}", measure.workloads.iter().map(|meter| meter.begun).sum::<u64>());
    println!("events {events}");
    if std::env::args().any(|argument| argument == "--metrics") {
        for (meter, (name, ..)) in measure.workloads.iter().zip(WORKLOADS) {
            meter.print_requests(name);
        }
        for (meter, (name, places)) in measure.services.iter().zip(SERVICES) {
            meter.print_requests(name);
            meter.print_gauges(name, places.len());
        }
        println!("redis.hit_ratio {}", 100.0 * measure.cache_hits as f64 / measure.cache_lookups as f64);
    }
}
