//! The request `admin NAME`, which makes a traced program do its maintenance.
//!
//! ```text
//!   set ──▶ admin compact: copies the value, and replaces its file ──▶ a power failure
//! ```

use super::{SAVE, SCENARIO, call, run, with_driver};

const COMPACT: &str = r#"protocol.admin=[(name: "compact", chance: "100%")]"#;

#[test]
#[ignore = "slow"]
fn a_bug_in_a_compaction_is_found_only_with_its_request_and_is_shrunk() {
    let careful = "compact() { cp key0 new; sync new; mv new key0; sync .; }";
    run(&with_driver("admin_careful", careful, SAVE), 0, &["--set", COMPACT]);

    let folder = with_driver("admin_careless", &careful.replace("sync new; ", ""), SAVE);
    run(&folder, 0, &[]);
    let screen = run(&folder, 1, &["--set", COMPACT]);
    assert!(screen.contains("db got the request `admin compact`"), "{screen}");

    let setting = r#"Engine(admin: [(name: "compact", chance: "90%")], "#;
    folder.write("s.ron", &SCENARIO.replace("Engine(", setting));
    call(&folder, 0, &["shrink", "s.ron@1", "-o", "small.ron", "--program", "sh driver.sh"]);
    let screen = call(&folder, 0, &["run", "small.ron", "--program", "sh driver.sh"]);
    assert!(screen.contains("db got the request `admin compact`"), "{screen}");
}

#[test]
fn an_error_of_a_request_fails_the_run_and_a_name_must_be_one_word() {
    let folder = with_driver("admin_error", "compact() { echo err no room; exec cat; }", SAVE);
    let screen = run(&folder, 1, &["--set", COMPACT]);
    assert!(screen.contains("`admin compact` returned an error: no room"), "{screen}");

    let screen = run(&folder, 2, &["--set", &COMPACT.replace("compact", "compact all")]);
    assert!(screen.contains("must be one word"), "{screen}");
}

#[test]
fn a_story_tells_the_request_that_has_made_the_loss_and_no_later_one() {
    let on_open = "compact() { cp key0 new; mv new key0; sync .; }; rotate() { :; }";
    let both = COMPACT.replace(")]", r#"), (name: "rotate", chance: "100%")]"#);
    let screen = run(&with_driver("admin_story", on_open, SAVE), 1, &["--set", &both]);
    assert!(screen.contains("db got the request `admin compact`"), "{screen}");
    assert!(!screen.contains("`admin rotate`"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn a_command_that_never_sends_a_request_warns_of_it() {
    let folder = with_driver("admin_unsent", "compact() { :; }", SAVE);
    let rare = COMPACT.replace("100%", "0.0001%");
    for command in ["sweep -n2", "matrix -k1"] {
        let words: Vec<&str> = command.split(' ').collect();
        let screen = |set| {
            call(
                &folder,
                0,
                &[&words[..], &["s.ron", "--program", "sh driver.sh", "--set", set]].concat(),
            )
        };
        assert!(screen(&rare).contains("no run has sent `admin compact`"), "{command}");
        assert!(!screen(COMPACT).contains("no run has sent"), "{command}");
    }
}
