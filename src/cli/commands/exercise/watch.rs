//! `exercise watch`: verifies an exercise on every save, and advances when it is solved.
//!
//! ```text
//!   files of the exercise ──saved──▶ verify ──solved──▶ next unsolved exercise
//!         ▲ polled three times a second ◀─────┘ unsolved
//! ```
//!
//! Files are polled because, unlike OS notifications, polling works in every container and mounted
//! directory. It is cheap for a few small files.

use super::{ExerciseContext, Workspace};
use crate::{
    cli::exit::Code, linux::support::waiting::INTERRUPTED, teaching::course::load::Exercise,
};
use std::{sync::atomic::Ordering, time::Duration};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

impl ExerciseContext<'_> {
    pub(super) fn watch(&self, workspace: &Workspace, first: &Exercise) -> Code {
        let mut exercise = first;
        loop {
            let before = read_contents(workspace, exercise);
            let code = self.verify(workspace, exercise);
            if code == Code::Interrupted {
                return code;
            }
            let progress = workspace.progress();
            if progress.is_solved(&exercise.id) && code == Code::AsExpected {
                let mut all = self.course.exercises.iter();
                let Some(unsolved) = all.find(|one| !progress.is_solved(&one.id)) else {
                    return Code::AsExpected;
                };
                exercise = unsolved;
                self.environment.print("\n");
                continue;
            }
            let id = &exercise.id;
            self.environment
                .print(&format!("\nwatching {id}; save a file to check again, Ctrl-C to stop\n"));
            while read_contents(workspace, exercise) == before {
                if INTERRUPTED.load(Ordering::Relaxed) {
                    return Code::Interrupted;
                }
                pause();
            }
            self.environment.print("\n");
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "polling for edits needs real time")]
fn pause() {
    std::thread::sleep(POLL_INTERVAL);
}

/// Reads the current contents of an exercise's files.
fn read_contents(workspace: &Workspace, exercise: &Exercise) -> Vec<Result<String, String>> {
    exercise.file.parts().map(|part| workspace.read_file(exercise, part.file())).collect()
}
