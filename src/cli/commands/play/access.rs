//! Decides whether a request comes from the playground's own page.
//!
//! ```text
//!   Host      a loopback name           against DNS rebinding
//!   Origin    absent, or this server    against requests that other sites make
//!   path      starts with the token     against other users and programs on this machine
//! ```
//!
//! The token is in the path, so the page's relative URLs carry it. A cookie would also be sent to
//! every other port of the host. Any port is accepted in `Host`, so that SSH can forward one.

use super::http::{FORBIDDEN, Head, Refusal};
use std::fmt;

/// A secret of 128 random bits, in hexadecimal.
pub(super) struct Token(String);

impl Token {
    #[expect(clippy::disallowed_methods, reason = "the token must be unpredictable")]
    pub(super) fn random() -> Self {
        Self(format!("{:032x}", rand::random::<u128>()))
    }

    /// Compares in a time that does not depend on the position of the first difference.
    fn matches(&self, text: &str) -> bool {
        let difference = self.0.bytes().zip(text.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
        text.len() == self.0.len() && difference == 0
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the request's path after the token, without a query.
pub(super) fn authorize<'a>(head: &'a Head, token: &Token) -> Result<&'a str, Refusal> {
    let host = head.header("host").unwrap_or_default();
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    if !["127.0.0.1", "localhost"].contains(&name.map_or(host, |(name, _)| name)) {
        return Err(Refusal::new(FORBIDDEN, "the Host header must be 127.0.0.1 or localhost"));
    }
    if head.header("origin").is_some_and(|origin| origin.strip_prefix("http://") != Some(host)) {
        return Err(Refusal::new(FORBIDDEN, "requests from another origin are refused"));
    }
    let path = head.path.split('?').next().unwrap_or_default();
    match path.strip_prefix('/').and_then(|path| path.split_once('/')) {
        Some((given, rest)) if token.matches(given) => Ok(rest),
        _ => Err(Refusal::new(
            FORBIDDEN,
            "the token is missing or wrong: open the whole address that `play` printed",
        )),
    }
}
