//! The requests of the exercise view, for every built-in exercise.
//!
//! ```text
//!   exercise ──▶ editable ──edit──▶ a text within the fence ──verify──▶ progress, points
//! ```

use super::Server;
use serde_json::json;
use splitbrain::{
    base::text::source::SyntaxTree,
    teaching::course::{
        fence::forbidden_edits,
        load::{Course, built_in},
    },
};

#[test]
#[ignore = "slow"]
fn exercise_controls_cover_every_editable_path_and_edit_nothing_else() {
    let server = Server::start(&[]);
    for exercise in Course::read(&built_in()).map_err(|error| error.file).unwrap().exercises {
        for part in &exercise.file.scenarios {
            let (id, file, starter) = (&exercise.id, &part.file, exercise.start(&part.file));
            let request = json!({ "type": "editable", "id": id, "file": file, "text": starter });
            let response = server.call(request);
            let settings = response["settings"].as_array().unwrap();
            for path in &part.fence {
                let is_within = |setting: &str| setting.starts_with(path);
                assert!(
                    settings.iter().any(|one| is_within(one["path"].as_str().unwrap())),
                    "{path}"
                );
            }
            for setting in settings {
                let solved = part.solution.iter().find(|(path, _)| setting["path"] == *path);
                if let Some((_, value)) = solved.filter(|_| setting["kind"] == "choice") {
                    let variant = value.split('(').next().unwrap();
                    let choices = setting["choices"].as_array().unwrap();
                    assert!(choices.iter().any(|one| one["name"] == variant), "{id}: {value}");
                }
                let value = setting["value"].as_str().filter(|value| !value.is_empty());
                let action = json!({ "type": "set", "path": setting["path"], "value": value.unwrap_or("[]") });
                let text = server.edit(starter, action);
                let trees = [starter, &text].map(|text| SyntaxTree::parse(text).unwrap());
                let edits = forbidden_edits((&trees[0], starter), (&trees[1], &text), &part.fence);
                assert_eq!(edits, [], "{id}: {setting}");
            }
        }
    }
}

#[test]
fn verify_streams_progress_and_returns_an_error_at_the_time_limit() {
    let verify = |server: &Server, id: &str| {
        let opened = server.call(json!({ "type": "exercise", "id": id }));
        let text = &opened["files"]["scenario.ron"];
        server.lines(&json!({ "type": "verify", "id": id, "file": "scenario.ron", "text": text }))
    };
    let lines = verify(&Server::start(&[]), "hello_drop");
    assert_eq!(lines[0]["progress"]["total"], 900);
    assert_eq!(lines.last().unwrap()["outcome"], "failed");

    let server = Server::start(&["--time-limit", "1ms"]);
    let stopped = verify(&server, "retry_storm").pop().unwrap();
    assert!(stopped["error"].as_str().unwrap().contains("time limit"), "{stopped}");
    let request = json!({ "type": "verify", "id": "0", "file": "exercise.ron", "text": "" });
    assert!(server.error(request).contains("is not a file to edit"));
}
