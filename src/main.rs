//! The `gameday` binary: the command line with the built-in strategies.

fn main() -> std::process::ExitCode {
    gameday::cli::main(gameday::Registry::default())
}
