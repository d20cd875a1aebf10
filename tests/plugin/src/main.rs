//! The `gameday` command line, with the strategies of this crate.

fn main() -> std::process::ExitCode {
    gameday::cli::main(my_strategies::registry())
}
