//! A page explains only the words that its transcript has.
//!
//! ```text
//!   the paragraph before or after a transcript ──▶ "`cohort` lists …", "the line `next` …" ──▶ in it?
//! ```
//!
//! Transcripts are regenerated, whereas the prose around them is not.

use crate::book::{files, page};

/// What follows a word that a sentence explains.
const EXPLAINING_VERBS: [&str; 8] =
    [" means ", " marks ", " lists ", " counts ", " stands for ", " says ", " is the ", " for a "];
/// What precedes one.
const EXPLAINED_NOUNS: [&str; 4] = ["line ", "word ", "mark ", "column "];

/// Returns whether a block, whose first line is its language, shows the output of splitbrain.
fn is_transcript(block: &str) -> bool {
    block.starts_with("console\n") || block.starts_with("text\n") && block.contains("VIOLATED")
}

fn explained_words(paragraph: &str) -> Vec<String> {
    let line = paragraph.replace('\n', " ");
    let parts: Vec<&str> = line.split('`').collect();
    let mut words = Vec::new();
    for context in parts.windows(3).step_by(2) {
        let [before, word, after] = *context else { unreachable!("a window has three parts") };
        let is_explained = EXPLAINED_NOUNS.iter().any(|noun| before.ends_with(noun))
            || EXPLAINING_VERBS.iter().any(|verb| after.starts_with(verb));
        if is_explained && !word.starts_with("--") && !word.starts_with("splitbrain ") {
            words.push(word.to_owned());
        }
    }
    words
}

/// Lists the words that a paragraph explains, but none of the transcripts beside it has.
fn missing_words(text: &str) -> Vec<String> {
    // Prose has the even indices, and blocks have the odd ones.
    let parts: Vec<&str> = text.split("```").collect();
    let mut missing = Vec::new();
    for (index, prose) in parts.iter().enumerate().step_by(2) {
        let paragraphs: Vec<&str> = prose.trim().split("\n\n").collect();
        for (position, paragraph) in paragraphs.iter().enumerate() {
            let before = index.checked_sub(1).filter(|_| position == 0);
            let after = Some(index + 1).filter(|_| position + 1 == paragraphs.len());
            let blocks = [before, after].into_iter().flatten().filter_map(|it| parts.get(it));
            let transcripts: Vec<&str> = blocks.copied().filter(|it| is_transcript(it)).collect();
            if !transcripts.is_empty() {
                let is_shown = |word: &String| transcripts.iter().any(|it| it.contains(word));
                missing.extend(explained_words(paragraph).into_iter().filter(|it| !is_shown(it)));
            }
        }
    }
    missing
}

#[test]
fn no_page_explains_a_word_that_its_transcript_lacks() {
    let mut names = files(".md");
    names.retain(|name| !name.starts_with("reference/"));
    names.push("../../README.md".to_owned());
    let mut wrong = Vec::new();
    for name in names {
        wrong.extend(missing_words(&page(&name)).iter().map(|word| format!("{name}: `{word}`")));
    }
    assert!(
        wrong.is_empty(),
        "the transcripts beside these words lack them:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn an_explained_word_is_missing_only_beside_a_transcript_without_it() {
    let prose = "`Inquire` asks, `cohort` lists the voters, and the line `next` has a command.";
    let before = |block: &str| missing_words(&format!("{prose}\n\n```{block}\n```\n"));
    assert_eq!(before("text\nVIOLATED\nnext"), ["cohort"]);
    assert_eq!(before("console\n$ splitbrain run"), ["cohort", "next"]);
    assert!(before("ron\nScenario()").is_empty());
    assert_eq!(missing_words(&format!("```console\ncohort\n```\n\n{prose}\n")), ["next"]);
    assert!(missing_words(&format!("```console\n```\n\nMore.\n\n{prose}\n")).is_empty());
}
