//! What a learner uses: the course, the playground, the manual and the help in editors.
//!
//! ```text
//!   playground ──▶ course                  the exercises and their grading
//!              └─▶ editor ──▶ manual       the help at a cursor, and the pages of `explain`
//! ```

pub mod course;
pub(crate) mod editor;
pub(crate) mod manual;
pub(crate) mod playground;
