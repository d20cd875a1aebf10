//! Tests that results folders never lose user files or completed runs, even if the process is killed or the disk is
//! full.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::support::scratch::Scratch;

const SCENARIO: &str = r#"Scenario(
    name: "Tiny", duration: "2s",
    services: { "a": (endpoints: { "x": [Work(Exponential(mean: "10ms"))] }) },
    workloads: { "w": (to: "a/x", rate: "100/s") },
)"#;

fn with_tiny(test: &str) -> Scratch {
    Scratch::new(&format!("folder-{test}"), "tiny.ron", SCENARIO)
}

const SWEEP: [&str; 7] = ["sweep", "tiny.ron", "--param", "workloads.w.rate=50/s,100/s", "--reps", "2", "-q"];

/// Reads the manifest of `folder`, and checks that every file it lists exists.
fn manifest(scratch: &Scratch, folder: &str) -> Value {
    let path = scratch.0.join(folder);
    let manifest: Value = serde_json::from_slice(&fs::read(path.join("manifest.json")).unwrap()).unwrap();
    let files: Vec<&str> = manifest["files"].as_array().unwrap().iter().map(|file| file.as_str().unwrap()).collect();
    assert!(files.len() > 5 && files.iter().all(|file| path.join(file).exists()), "{folder}: {files:?}");
    manifest
}

/// Lists the temporary `.partial` results folders that remain in the test's folder.
fn partial(scratch: &Scratch) -> Vec<PathBuf> {
    let entries = fs::read_dir(&scratch.0).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.to_string_lossy().contains(".partial")).collect()
}

#[test]
fn a_folder_with_unrelated_files_is_refused_before_the_run() {
    let scratch = with_tiny("others");
    let run = ["run", "tiny.ron", "--duration", "1000h", "--out"];
    let sweep = [&SWEEP[..], &["--set", "duration=1000h", "--out"]].concat();
    for (arguments, folder, files) in [
        (&run[..], "webapp", &[("manifest.json", r#"{"name": "My app"}"#), ("src/app.js", "1")][..]),
        (&sweep, "bio", &[("cells/mouse.csv", "1")]),
        (&sweep, "my", &[("plan.json", "{}"), ("plots/mine.svg", "1"), ("report.html", "1")]),
        (&sweep, "proj2", &[("build", "make all")]),
        (&run, "first", &[("manifest.json", r#"{"gameday": "0.1.0"}"#), ("summary.csv", ""), ("thesis.txt", "1")]),
    ] {
        files.iter().for_each(|(name, text)| scratch.write(&format!("{folder}/{name}"), text));
        let before = scratch.files(folder);
        let (code, text) = scratch.code_and_output(&[arguments, &[folder]].concat());
        assert!(code == 1 && text.contains(folder) && text.contains("other"), "{folder}: {code} {text}");
        assert_eq!(scratch.files(folder), before, "{folder}");
    }
    assert_eq!(partial(&scratch), Vec::<PathBuf>::new());
}

#[test]
fn temporary_results_folders_are_removed_only_if_the_run_that_created_them_has_died() {
    let scratch = with_tiny("partial");
    let foreign = ["dl.partial/film", "dl.partial-1/film", "dl.partial-2/lock", "dl.partial-2/new/film"];
    foreign.iter().for_each(|file| scratch.write(file, ""));
    let mut child = scratch.command(&["run", "tiny.ron", "--duration", "1000h", "--out", "dl"]).spawn().unwrap();
    while !scratch.0.join("dl.partial-3/new").exists() {
        assert_eq!(child.try_wait().unwrap(), None);
    }
    // A concurrent run must not remove the first run's partial folder.
    assert_eq!(scratch.code(&["run", "tiny.ron", "--out", "dl"]), 0);
    assert!(scratch.0.join("dl.partial-3/new").exists());
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(scratch.code(&["run", "tiny.ron", "--out", "dl"]), 0);
    assert!(foreign.iter().all(|file| scratch.0.join(file).exists()));
    assert_eq!(partial(&scratch).len(), 3);
}

/// Without an atomic exchange of folders, a crash can leave the old results inside the partial folder.
#[test]
fn results_are_restored_after_an_interrupted_replacement() {
    let scratch = with_tiny("back");
    assert_eq!(scratch.code(&["run", "tiny.ron", "--out", "x"]), 0);
    let whole = scratch.files("x");
    let mut child = scratch.command(&["run", "tiny.ron", "--duration", "1000h", "--out", "x"]).spawn().unwrap();
    while !scratch.0.join("x.partial-1/new").exists() {
        assert_eq!(child.try_wait().unwrap(), None);
    }
    child.kill().unwrap();
    child.wait().unwrap();
    fs::rename(scratch.0.join("x"), scratch.0.join("x.partial-1/old")).unwrap();
    // The next command restores the old results, even though that command fails.
    let (code, text) = scratch.code_and_output(&["run", "tiny.ron", "--out", "x", "--junit", "no/such/folder.xml"]);
    assert!(code == 1 && text.contains("no/such/folder.xml"), "{text}");
    assert_eq!(scratch.files("x"), whole);
    assert_eq!(partial(&scratch), Vec::<PathBuf>::new());
}

#[test]
fn a_run_and_a_sweep_use_separate_results_folders() {
    let scratch = with_tiny("kinds");
    assert_eq!(scratch.code_and_output(&SWEEP).0, 0);
    assert_eq!(scratch.code_and_output(&["run", "tiny.ron"]).0, 0);
    let run = "results/tiny";
    let study = "results/tiny-sweep";
    assert_eq!(
        (manifest(&scratch, run)["study"].is_null(), &manifest(&scratch, study)["study"]),
        (true, &"tiny".into())
    );
    let before = (scratch.files(run), scratch.files(study));
    let (code, text) = scratch.code_and_output(&["run", "tiny.ron", "--out", study]);
    assert!(code == 1 && text.contains("contains a study"), "{text}");
    let (code, text) = scratch.code_and_output(&[&SWEEP[..], &["--out", run]].concat());
    assert!(code == 1 && text.contains("contains a run"), "{text}");
    assert_eq!((scratch.files(run), scratch.files(study)), before);
}

#[test]
fn user_files_in_a_results_folder_are_kept() {
    let scratch = with_tiny("notes");
    let sweep = [&SWEEP[..], &["--out", "sweep"]].concat();
    for (arguments, folder) in [(&["run", "tiny.ron", "--out", "run"][..], "run"), (&sweep, "sweep")] {
        assert_eq!(scratch.code_and_output(arguments).0, 0);
        let files = scratch.files(folder);
        scratch.write(&format!("{folder}/notes.txt"), "why it was slow");
        scratch.write(&format!("{folder}/plots/mine.png"), "a picture");
        let empty = scratch.0.join(folder).join("mine/empty");
        fs::create_dir_all(&empty).unwrap();
        #[cfg(unix)]
        fs::set_permissions(&empty, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
        let permissions = empty.metadata().unwrap().permissions();
        // Remove report.html from the manifest, as if the earlier run had written no report. The existing file then
        // counts as the user's.
        let list = scratch.0.join(folder).join("manifest.json");
        fs::write(&list, fs::read_to_string(&list).unwrap().replace("\"report.html\",", "")).unwrap();
        scratch.write(&format!("{folder}/report.html"), "mine");
        assert_eq!(scratch.code_and_output(arguments).0, 0);
        let read = |file: &str| fs::read_to_string(scratch.0.join(folder).join(file)).unwrap();
        assert_eq!([read("notes.txt"), read("plots/mine.png")], ["why it was slow", "a picture"]);
        assert_eq!(read("report.html.kept"), "mine");
        assert_eq!(empty.metadata().unwrap().permissions(), permissions);
        assert!(files.iter().all(|file| scratch.files(folder).contains(file)));
    }
}

/// In storage format 1, manifests list no files, and a study's plan is `plan.json` instead of `cells/plan.json`.
#[test]
fn results_in_storage_format_1_can_be_overwritten() {
    let scratch = with_tiny("first");
    let sweep = [&SWEEP[..], &["--out", "sweep"]].concat();
    for (arguments, folder) in [(&["run", "tiny.ron", "--out", "run"][..], "run"), (&sweep, "sweep")] {
        assert_eq!(scratch.code_and_output(arguments).0, 0);
        let files = scratch.files(folder);
        let mut manifest = manifest(&scratch, folder);
        manifest.as_object_mut().unwrap().remove("files");
        if folder == "run" {
            fs::remove_dir_all(scratch.0.join("run/cells")).unwrap();
            fs::remove_file(scratch.0.join("run/health.csv")).unwrap();
        }
        scratch.write(&format!("{folder}/manifest.json"), &manifest.to_string());
        if folder == "sweep" {
            fs::rename(scratch.0.join("sweep/cells/plan.json"), scratch.0.join("sweep/plan.json")).unwrap();
            scratch.write("sweep/build", "");
            fs::remove_file(scratch.0.join("sweep/configurations.csv")).unwrap();
        }
        assert_eq!(scratch.code_and_output(arguments).0, 0);
        assert!(scratch.files(folder) == files, "{folder}");
    }
}

#[test]
fn concurrent_runs_to_the_same_folder_leave_one_complete_set_of_results() {
    let scratch = with_tiny("two");
    for _ in 0..5 {
        let run = |seed: &str| {
            scratch
                .command(&["run", "tiny.ron", "-q", "--out", "x", "--seed", seed])
                .stdout(Stdio::null())
                .spawn()
                .unwrap()
        };
        let children = [run("1"), run("2")];
        assert!(children.into_iter().all(|mut child| child.wait().unwrap().success()));
        let summary: Value = serde_json::from_slice(&fs::read(scratch.0.join("x/summary.json")).unwrap()).unwrap();
        let manifest = manifest(&scratch, "x");
        assert_eq!((&summary["seed"], &summary["digest"]), (&manifest["seed"], &manifest["digest"]));
    }
    assert_eq!(partial(&scratch), Vec::<PathBuf>::new());
}

#[test]
fn an_interrupted_run_keeps_earlier_complete_results() {
    let scratch = with_tiny("interrupted");
    assert_eq!(scratch.code_and_output(&["run", "tiny.ron", "--out", "x"]).0, 0);
    let whole = scratch.files("x");
    for _ in 0..2 {
        let arguments = ["run", "tiny.ron", "--duration", "30h", "--out", "x"];
        let child = scratch.command(&arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        while partial(&scratch).is_empty() {}
        assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
        let output = child.wait_with_output().unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(130), "{message}");
        assert!(!output.stdout.is_empty() && message.contains("Report  x-interrupted/report.html"), "{message}");
        assert_eq!(manifest(&scratch, "x-interrupted")["interrupted"], true);
    }
    assert_eq!(scratch.files("x"), whole);
}

#[test]
fn unusual_output_paths_work_or_are_refused() {
    let scratch = with_tiny("odd");
    scratch.write("here/tiny.ron", SCENARIO);
    fs::create_dir_all(scratch.0.join("disk/results")).unwrap();
    let refused = |out: &str, why: &str| {
        let (code, text) = scratch.code_and_output(&["run", "tiny.ron", "--duration", "1000h", "--out", out]);
        assert!(code == 1 && text.contains(why), "{out}: {code} {text}");
    };
    refused("tiny.ron", "is a file");
    refused("/proc/x", "cannot write to /proc/x");
    refused("/proc", "contains other files");
    let mut command = scratch.command(&["run", "../../tiny.ron", "--out", "."]);
    let output = command.current_dir(scratch.0.join("disk/results")).output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.is_empty());
    assert!(String::from_utf8(output.stderr).unwrap().contains("the current folder"));
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink("disk/results", scratch.0.join("link")).unwrap();
        std::os::unix::fs::symlink("nowhere", scratch.0.join("dangling")).unwrap();
        refused("dangling", "broken symbolic link");
        for _ in 0..2 {
            assert_eq!(scratch.code(&["run", "tiny.ron", "--out", "link"]), 0);
            manifest(&scratch, "disk/results");
            assert!(scratch.0.join("link").is_symlink());
        }
    }
}

#[test]
fn very_long_service_names_get_their_own_chart_files() {
    let scratch = with_tiny("long");
    let long = "checkout-service-in-production-eu-central-1-".repeat(6);
    // Each service whose replicas change gets its own chart.
    let service = |end: &str, replicas: u32| {
        format!(r#""{long}{end}": (replicas: {replicas}, pod: (startup: "300ms"), endpoints: {{ "x": [] }}),"#)
    };
    let a = service("a", 2);
    let b = service("b", 3);
    let services = format!(r#"faults: [(what: Crash, when: At("1s"))], services: {{ {a} {b}"#);
    scratch.write("long.ron", &SCENARIO.replace("services: {", &services));
    let (code, text) = scratch.code_and_output(&["run", "long.ron", "--out", "x"]);
    assert_eq!(code, 0, "{text}");
    let charts = scratch.files("x/plots").into_iter().filter(|(name, _)| name.to_string_lossy().contains("checkout"));
    let charts: BTreeSet<Vec<u8>> = charts.map(|(_, picture)| picture).collect();
    assert!(charts.len() >= 4 && charts.len().is_multiple_of(2), "a chart for each, as SVG and PNG: {}", charts.len());
}

#[test]
fn a_report_is_identical_from_any_working_folder_and_its_command_is_shell_quoted() {
    let scratch = with_tiny("command");
    scratch.write("lib/a b;touch PWN.ron", SCENARIO);
    let set = ["--set", "name=\"it's\"", "--out"];
    assert_eq!(scratch.code(&[&["run", "lib/a b;touch PWN.ron"], &set[..], &["one"]].concat()), 0);
    let mut command = scratch.command(&[&["run", "a b;touch PWN.ron"], &set[..], &["../two"]].concat());
    assert!(command.current_dir(scratch.0.join("lib")).output().unwrap().status.success());
    assert_eq!(scratch.files("one"), scratch.files("two"));
    let page = fs::read_to_string(scratch.0.join("one/report.html")).unwrap();
    let message = page.split_once("<pre class=\"command\"><code>").unwrap().1.split_once("</code>").unwrap().0;
    let message = message.replace("&quot;", "\"").replace("&#39;", "'").replace("&amp;", "&");
    // A shell must split the command into the original arguments.
    let words = Command::new("sh").args(["-c", &message.replacen("gameday", "printf '%s\\n'", 1)]).output().unwrap();
    assert_eq!(String::from_utf8(words.stdout).unwrap(), "run\na b;touch PWN.ron\n--set\nname=\"it's\"\n", "{message}");
}

#[test]
fn the_summary_is_printed_even_if_the_disk_is_full() {
    let scratch = with_tiny("full");
    let disk = scratch.0.join("disk");
    fs::create_dir(&disk).unwrap();
    let mount = Command::new("mount").args(["-t", "tmpfs", "-o", "size=200k", "tmpfs"]).arg(&disk).output();
    let is_mounted = mount.is_ok_and(|output| output.status.success());
    let run = ["run", "tiny.ron", "--out", "disk/x"];
    let output = if is_mounted {
        let output = scratch.run(&run);
        let left = fs::read_dir(&disk).unwrap().count();
        assert!(Command::new("umount").arg(&disk).status().unwrap().success());
        assert_eq!(left, 0, "no partial folder stays");
        output
    } else {
        // Only root can mount a small file system. For other users, a file size limit of 16 KiB stands in for a full
        // disk.
        let limited = "trap '' XFSZ; ulimit -f 16; exec \"$0\" \"$@\"";
        let program = env!("CARGO_BIN_EXE_gameday");
        Command::new("sh").args(["-c", limited, program]).args(run).current_dir(&scratch.0).output().unwrap()
    };
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && message.contains("cannot write"), "{:?} {message}", output.status);
    assert!(String::from_utf8(output.stdout).unwrap().contains("\nREQUESTS  "), "the summary is printed");
    assert!(!disk.join("x").exists());
}

/// Kills `child` as soon as it has created `file`. If `removed` is true, waits until it has also deleted the file
/// again. Returns whether the child was still running.
fn kill_at(file: &Path, removed: bool, mut child: Child) -> bool {
    for state in [true, false].into_iter().take(1 + usize::from(removed)) {
        while file.exists() != state && child.try_wait().unwrap().is_none() {
            std::thread::yield_now();
        }
    }
    child.kill().unwrap();
    child.wait().unwrap().code().is_none()
}

/// Kills 200 runs while they replace their results, each at some point between writing the first new file and removing
/// the last old one.
#[test]
#[ignore = "long suite: commands"]
fn a_killed_run_leaves_either_the_old_or_the_new_results() {
    let scratch = with_tiny("kill");
    // Keep the run too short to have charts, because they are the slowest part to write.
    let run = ["run", "tiny.ron", "-q", "--duration", "10ms"];
    let sweep = [&SWEEP[..], &["--metric", "ok_share"]].concat();
    let mut random = 1;
    for (arguments, kills) in [(&run[..], 120), (&sweep, 80)] {
        let command = |seed, out| scratch.command(&[arguments, &["--set", seed, "--out", out]].concat());
        let results = |out: &str| {
            let mut files = scratch.files(out);
            files.retain(|(file, _)| !file.starts_with("cells") && file != Path::new("notes.txt"));
            files
        };
        let wanted = ["seed=1", "seed=2"].map(|seed| {
            assert!(command(seed, seed).output().unwrap().status.success());
            results(seed)
        });
        assert!(wanted[0] != wanted[1] && wanted[0].len() > 5);
        assert!(command("seed=1", "x").output().unwrap().status.success());
        scratch.write("x/notes.txt", "");
        let mut killed = 0;
        while killed < kills {
            random = sim_core::rng::mix(random);
            let seed = ["seed=1", "seed=2"][(random % 2) as usize];
            let file = &wanted[0][(random >> 8) as usize % wanted[0].len()].0;
            let child = command(seed, "x").stdout(Stdio::null()).spawn().unwrap();
            let removed = random & 2 == 0;
            killed += u64::from(kill_at(&scratch.0.join("x.partial-1/new").join(file), removed, child));
            assert!(wanted.contains(&results("x")), "killed {killed} times, {seed}, {random:x}");
            assert!(scratch.0.join("x/notes.txt").exists());
        }
        for (seed, wanted) in ["seed=1", "seed=2"].iter().zip(&wanted) {
            assert!(command(seed, "x").output().unwrap().status.success());
            assert_eq!(results("x"), *wanted);
        }
        assert_eq!(partial(&scratch), Vec::<PathBuf>::new());
        // Despite the kills, a study's folder must hold the finished runs of both seeds. The folder of `gameday run`
        // must hold only those of the last seed.
        let cells = |out: &str| {
            let files = scratch.files(out).into_iter();
            files.filter(|(file, _)| file.extension() == Some("cell".as_ref())).collect::<BTreeSet<_>>()
        };
        let kept = if arguments[0] == "run" { cells("seed=2") } else { &cells("seed=1") | &cells("seed=2") };
        assert!(cells("x") == kept, "{arguments:?}");
        ["x", "seed=1", "seed=2"].iter().for_each(|out| fs::remove_dir_all(scratch.0.join(out)).unwrap());
    }
}

#[test]
fn a_mount_point_in_a_results_folder_is_not_touched() {
    let scratch = with_tiny("mounted");
    let run = ["run", "tiny.ron", "--out", "x"];
    assert_eq!(scratch.code(&run), 0);
    let disk = scratch.0.join("x/backup");
    fs::create_dir(&disk).unwrap();
    let mount = Command::new("mount").args(["-t", "tmpfs", "-o", "size=200k", "tmpfs"]).arg(&disk).output();
    if !mount.is_ok_and(|output| output.status.success()) {
        return crate::support::skip("mounting a file system is not permitted");
    }
    scratch.write("x/backup/file", "the only copy");
    let (code, message) = scratch.code_and_output(&run);
    let kept = fs::read_to_string(disk.join("file"));
    assert!(Command::new("umount").arg(&disk).status().unwrap().success());
    assert!(code == 1 && message.contains("is a mount point"), "{code} {message}");
    assert_eq!(kept.unwrap(), "the only copy");
}

/// One of the two configurations retries so often that it exceeds the simulator's limit on work in flight.
#[test]
#[ignore = "long suite: commands"]
fn a_study_continues_when_one_configuration_exceeds_the_limits() {
    let scratch = with_tiny("too_much");
    let retry = r#"Retry(attempts: 1000, first: "0s")"#;
    let common = format!("workloads.w.policies=[{retry}, {retry}, {retry}]");
    let compare = ["compare", "tiny.ron", "--reps", "2", "--common", &common, "--set", "services.a.down=true"];
    let (code, message) = scratch.code_and_output(&compare);
    assert!(code == 0 && message.contains("has no metrics"), "{code} {message}");
}
