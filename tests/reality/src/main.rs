//! Test servers to run behind a real proxy, and an open-loop load generator. See tests/reality/README.md.
//!
//! ```text
//! reality serve PORT SERVERS WORKERS QUEUE [NUMBER=FACTOR ...]
//! reality load SYSTEM REPETITION PLAN.csv ADDRESS TIMEOUT_MS ATTEMPTS [BACKOFF_MS]
//! ```
//!
//! A worker sleeps for the time that its request specifies. Other requests queue, and get a 503 when the queue is full.
//! This matches a scenario's `workers` and `queue`, so a recording tests only what is in front of the servers.
//! NUMBER=FACTOR slows one server by that factor.
//!
//! Requests are sent at the times in the plan, and latency is measured from those times. All attempts of a request have
//! the same service time. The results are printed as a row of results.json, and counts per second are appended to
//! seconds.csv in the current folder.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, SyncSender, TrySendError, channel, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Builder};
use std::time::{Duration, Instant};

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> Outcome<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["serve", port, servers, workers, queue, ref slow @ ..] => {
            serve(port.parse()?, servers.parse()?, workers.parse()?, queue.parse()?, slow)
        }
        ["load", system, repetition, plan, address, timeout, attempts, ref backoff @ ..] => {
            let policy = RetryPolicy {
                timeout: Duration::from_millis(timeout.parse()?),
                attempts: attempts.parse()?,
                backoff: Duration::from_millis(backoff.first().unwrap_or(&"0").parse()?),
            };
            load(system, repetition.parse()?, Path::new(plan), address.parse()?, policy)
        }
        _ => Err("serve PORT SERVERS WORKERS QUEUE, or load SYSTEM REPETITION PLAN ADDRESS TIMEOUT_MS ATTEMPTS".into()),
    }
}

/// Spawns a thread with a small stack, because there are many threads.
fn spawn(run: impl FnOnce() + Send + 'static) {
    Builder::new().stack_size(64 << 10).spawn(run).expect("the OS can spawn another thread");
}

/// A request's service time, and the channel that signals its completion.
struct Job(Duration, Sender<()>);

fn serve(port: u16, servers: u16, workers: u32, queue: usize, slow: &[&str]) -> Outcome<()> {
    let mut factors = BTreeMap::new();
    for server in slow {
        let (number, factor) = server.split_once('=').ok_or("NUMBER=FACTOR")?;
        factors.insert(number.parse::<u16>()?, factor.parse::<f64>()?);
    }
    for number in 0..servers {
        let factor = factors.get(&number).copied().unwrap_or(1.0);
        let listener = TcpListener::bind(("127.0.0.1", port + number))?;
        let (sender, jobs) = sync_channel(queue);
        let jobs = Arc::new(Mutex::new(jobs));
        for _ in 0..workers {
            let jobs = Arc::clone(&jobs);
            spawn(move || work(&jobs, factor));
        }
        spawn(move || {
            for stream in listener.incoming().flatten() {
                let sender = sender.clone();
                // Ignore connection errors, which the client reports.
                spawn(move || _ = handle_connection(stream, &sender));
            }
        });
    }
    loop {
        thread::park();
    }
}

fn work(jobs: &Mutex<Receiver<Job>>, factor: f64) {
    loop {
        let next = jobs.lock().expect("no worker panics").recv();
        let Ok(Job(work, done)) = next else { return };
        thread::sleep(work.mul_f64(factor));
        // Ignore a send error, because the client may have disconnected.
        _ = done.send(());
    }
}

/// Serves the requests of one connection, `GET /w/MICROSECONDS`.
fn handle_connection(mut stream: TcpStream, sender: &SyncSender<Job>) -> Outcome<()> {
    stream.set_nodelay(true)?;
    let mut request = Vec::new();
    let mut part = [0; 1024];
    loop {
        while !request.ends_with(b"\r\n\r\n") {
            match stream.read(&mut part)? {
                0 => return Ok(()),
                length => request.extend_from_slice(&part[..length]),
            }
        }
        let text = String::from_utf8_lossy(&request);
        let path = text.split(' ').nth(1).and_then(|path| path.strip_prefix("/w/"));
        let work = Duration::from_micros(path.map_or(Ok(0), str::parse)?);
        let (done, end) = channel();
        let status = match sender.try_send(Job(work, done)) {
            Ok(()) => end.recv().map(|()| "200 OK")?,
            Err(TrySendError::Full(_)) => "503 Service Unavailable",
            Err(TrySendError::Disconnected(_)) => return Ok(()),
        };
        write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nok")?;
        request.clear();
    }
}

/// The timeout and retry settings of the clients.
#[derive(Clone, Copy)]
struct RetryPolicy {
    timeout: Duration,
    attempts: u32,
    /// The maximum delay before the second attempt. It doubles for each further attempt.
    backoff: Duration,
}

/// How a request ended.
struct Response {
    /// The request's scheduled send time, in microseconds from the start of the load.
    at: u64,
    latency: Duration,
    status: String,
    attempts: u32,
}

fn load(system: &str, repetition: u32, plan: &Path, to: SocketAddr, policy: RetryPolicy) -> Outcome<()> {
    let text = std::fs::read_to_string(plan)?;
    let start = Instant::now() + Duration::from_millis(200);
    let (ended, responses) = channel();
    for line in text.lines().skip(1) {
        let (at, work) = line.split_once(',').ok_or("a plan has two columns, t_us and work_us")?;
        let at: u64 = at.parse()?;
        let work: u64 = work.parse()?;
        let due = start + Duration::from_micros(at);
        thread::sleep(due.saturating_duration_since(Instant::now()));
        let ended = ended.clone();
        spawn(move || {
            let (status, attempts) = send_with_retries(to, at, work, policy);
            _ = ended.send(Response { at, latency: due.elapsed(), status, attempts });
        });
    }
    drop(ended);
    let responses: Vec<Response> = responses.iter().collect();
    print_row(system, repetition, plan, &responses);
    add_seconds(system, repetition, &responses)
}

/// Sends a request until it succeeds or runs out of attempts. Returns the last status and the number of attempts.
fn send_with_retries(to: SocketAddr, at: u64, work: u64, policy: RetryPolicy) -> (String, u32) {
    let mut attempt = 1;
    loop {
        let status = attempt_once(to, work, policy.timeout).unwrap_or_else(|error| match error.kind() {
            ErrorKind::TimedOut | ErrorKind::WouldBlock => "timeout".to_owned(),
            ErrorKind::ConnectionRefused => "refused".to_owned(),
            _ => "reset".to_owned(),
        });
        if status == "200" || attempt == policy.attempts {
            return (status, attempt);
        }
        thread::sleep((policy.backoff * (1 << (attempt - 1))).mul_f64(jitter(at, attempt)));
        attempt += 1;
    }
}

fn attempt_once(to: SocketAddr, work: u64, timeout: Duration) -> std::io::Result<String> {
    let end = Instant::now() + timeout;
    let mut stream = TcpStream::connect_timeout(&to, timeout)?;
    stream.set_nodelay(true)?;
    write!(stream, "GET /w/{work} HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n")?;
    let left = end.saturating_duration_since(Instant::now());
    stream.set_read_timeout(Some(left.max(Duration::from_micros(1))))?;
    let mut head = [0; 12];
    stream.read_exact(&mut head)?;
    Ok(String::from_utf8_lossy(&head[9..]).into_owned())
}

/// Returns a pseudo-random number from 0 to 1 (SplitMix64). It depends only on the request and the attempt.
fn jitter(at: u64, attempt: u32) -> f64 {
    let mut z = (at * 31 + u64::from(attempt)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    ((z ^ (z >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
}

fn print_row(system: &str, repetition: u32, plan: &Path, responses: &[Response]) {
    let mut failed: BTreeMap<&str, u32> = BTreeMap::new();
    let mut latencies_ms = Vec::new();
    for Response { status, latency, .. } in responses {
        if status == "200" {
            latencies_ms.push(latency.as_secs_f64() * 1e3);
        } else {
            *failed.entry(status).or_default() += 1;
        }
    }
    latencies_ms.sort_by(f64::total_cmp);
    let mean = latencies_ms.iter().sum::<f64>() / latencies_ms.len().max(1) as f64;
    let quantile =
        |fraction: f64| latencies_ms.get((fraction * latencies_ms.len() as f64) as usize).copied().unwrap_or_default();
    let [p50, p95, p99] = [0.5, 0.95, 0.99].map(quantile);
    let requests = responses.len();
    let attempts = responses.iter().map(|response| response.attempts).sum::<u32>();
    let plan = plan.file_name().unwrap_or_default().to_string_lossy();
    println!(
        "{{ \"system\": {system:?}, \"rep\": {repetition}, \"plan\": {plan:?}, \"requests\": {requests}, \
         \"attempts\": {attempts}, \"failed\": {failed:?}, \"mean_ms\": {mean:.2}, \"p50_ms\": {p50:.2}, \
         \"p95_ms\": {p95:.2}, \"p99_ms\": {p99:.2}, \"scenario\": null }}"
    );
}

fn add_seconds(system: &str, repetition: u32, responses: &[Response]) -> Outcome<()> {
    let path = Path::new("seconds.csv");
    let is_new = !path.exists();
    let mut file: File = OpenOptions::new().create(true).append(true).open(path)?;
    if is_new {
        writeln!(file, "system,rep,second,ok,failed")?;
    }
    let mut seconds: BTreeMap<u64, [u32; 2]> = BTreeMap::new();
    for response in responses {
        seconds.entry(response.at / 1_000_000).or_default()[usize::from(response.status != "200")] += 1;
    }
    for (second, [ok, failed]) in seconds {
        writeln!(file, "{system},{repetition},{second},{ok},{failed}")?;
    }
    Ok(())
}
