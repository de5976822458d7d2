//! Opens the playground on each of its back ends, and operates it as a user does.
//!
//! ```text
//!   splitbrain play ──────────────────────┐
//!   $SPLITBRAIN_SITE ──▶ a file server ───┴─▶ Page: open · click · enter · wait_for
//! ```
//!
//! Every action returns when `<html data-state>` is `ready`, so nothing depends on the speed of the
//! machine. The static build is used only if `SPLITBRAIN_SITE` names its folder.

use super::driver::Browser;
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_splitbrain");

// WebDriver's codes for keys.
pub(crate) const TAB: &str = "\u{E004}";
pub(crate) const ENTER: &str = "\u{E007}";
pub(crate) const SHIFT: &str = "\u{E008}";
pub(crate) const CONTROL: &str = "\u{E009}";
pub(crate) const ALT: &str = "\u{E00A}";
pub(crate) const ESCAPE: &str = "\u{E00C}";
pub(crate) const RIGHT: &str = "\u{E014}";

/// Ends a test that would otherwise hang.
const WAIT_MAX: Duration = Duration::from_secs(300);
const IS_READY: &str = "document.documentElement.dataset.state === 'ready'";

/// A running `splitbrain play`, which is stopped on drop.
struct Server(Child);

impl Server {
    /// Starts `splitbrain play`, and returns the process and the URL that it serves.
    fn start() -> (Self, String) {
        let started = Command::new(PROGRAM).arg("play").stdout(Stdio::piped()).spawn();
        let mut server = Self(started.expect("the program starts"));
        let mut address = String::new();
        let output = server.0.stdout.as_mut().expect("stdout is piped");
        BufReader::new(output).read_line(&mut address).expect("the server prints its address");
        (server, address.trim().to_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Serves a folder until the process ends, and returns its address.
fn serve_folder(folder: PathBuf) -> String {
    assert!(folder.join("index.html").is_file(), "{} has no index.html", folder.display());
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address =
        format!("http://{}/", listener.local_addr().expect("the listener has an address"));
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let folder = folder.clone();
            std::thread::spawn(move || send_file(&socket, &folder));
        }
    });
    address
}

fn send_file(mut socket: &TcpStream, folder: &Path) -> std::io::Result<()> {
    let lines = BufReader::new(socket).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or("/");
    let name = if path == "/" { "index.html" } else { path.trim_start_matches('/') };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html",
        Some("css") => "text/css",
        Some("wasm") => "application/wasm",
        _ => "text/javascript",
    };
    let (status, body) = match std::fs::read(folder.join(name)) {
        Ok(body) if !name.contains("..") => ("200 OK", body),
        _ => ("404 Not Found", Vec::new()),
    };
    let length = body.len();
    write!(socket, "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\n")?;
    socket.write_all(b"Connection: close\r\n\r\n")?;
    socket.write_all(&body)
}

/// The playground in a browser.
pub(crate) struct Page<'a> {
    pub(crate) browser: &'a Browser,
    /// The page's address, without a fragment.
    pub(crate) address: String,
    pub(crate) is_static: bool,
}

/// Calls `visit` with the playground served by `splitbrain play`, then with the static build if
/// `SPLITBRAIN_SITE` is set. Asserts that the page logs no error.
pub(crate) fn on_each_back_end(visit: impl Fn(&Page<'_>)) {
    let browser = Browser::open();
    let (_server, address) = Server::start();
    let site = std::env::var_os("SPLITBRAIN_SITE").map(|folder| serve_folder(folder.into()));
    for (address, is_static) in [(address, false)].into_iter().chain(site.map(|site| (site, true)))
    {
        eprintln!("back end: {}", if is_static { "static build" } else { "server" });
        browser.size(1280, 800);
        visit(&Page { browser: &browser, address, is_static });
        assert_eq!(browser.console(), Vec::<String>::new());
    }
}

impl Page<'_> {
    /// Reloads the page with this URL fragment, and waits until it is ready.
    pub(crate) fn open(&self, fragment: &str) {
        self.browser.navigate("about:blank");
        self.browser.navigate(&format!("{}{fragment}", self.address));
        self.wait_until_ready();
    }

    /// Opens a scenario's text as a shared link does.
    pub(crate) fn open_text(&self, name: &str, text: &str) {
        if self.eval("document.documentElement.dataset.state === undefined") == true {
            self.open("");
        }
        let draft = json!({ "name": name, "text": text, "seed": "1" });
        let encoding = format!("import('./fragment.js').then((it) => it.encodeFragment({draft}))");
        self.open(&self.string(&encoding));
    }

    /// Downloads the scenario, and runs the command that the page gives for it with further flags.
    pub(crate) fn run_download(&self, flags: &[&str]) -> Output {
        self.click("#download");
        let notice = self.text("#notice-text");
        let (_, command) = notice.split_once("splitbrain ").expect("the notice has a command");
        let arguments: Vec<&str> = command.split(' ').collect();
        let file = self.browser.downloads.join(arguments[1]);
        self.wait_for_file(&file);
        let mut run = Command::new(PROGRAM);
        let output = run.args(arguments).args(flags).current_dir(&self.browser.downloads).output();
        // The browser would give the next download another name.
        std::fs::remove_file(file).expect("the download can be removed");
        output.expect("the program starts")
    }

    /// Replaces the back end's `request` by a function, which can call the original as `send`.
    pub(crate) fn intercept(&self, function: &str) {
        self.eval(&format!(
            "import('./session.js').then(({{backend}}) => {{ \
             const send = backend.request; backend.request = {function}; }})"
        ));
    }

    /// Evaluates an expression, in which `$` and `$$` select one element and all elements.
    pub(crate) fn eval(&self, expression: &str) -> Value {
        self.browser.script(&format!(
            "const $ = (selector) => document.querySelector(selector), \
             $$ = (selector) => [...document.querySelectorAll(selector)]; return ({expression})"
        ))
    }

    pub(crate) fn string(&self, expression: &str) -> String {
        let value = self.eval(expression);
        value.as_str().unwrap_or_else(|| panic!("{expression} is {value}")).to_owned()
    }

    pub(crate) fn text(&self, selector: &str) -> String {
        self.string(&format!("$({})?.textContent", json!(selector)))
    }

    pub(crate) fn count(&self, selector: &str) -> u64 {
        self.eval(&format!("$$({}).length", json!(selector)))
            .as_u64()
            .expect("the value is a number")
    }

    /// Returns the trace hash of the current run, or an empty string if there is none.
    pub(crate) fn hash(&self) -> String {
        self.string("document.documentElement.dataset.hash")
    }

    /// Returns the text of the current scenario.
    pub(crate) fn scenario(&self) -> String {
        self.string("$('#text').value")
    }

    /// Returns the status that the page shows for a node: `up`, `down`, `paused` or `in-doubt`.
    pub(crate) fn status(&self, node: &str) -> String {
        self.string(&format!("$('[data-node={node}]').dataset.status"))
    }

    /// Waits until a JavaScript condition holds. It is tested after the next frame, and then less often,
    /// because each frame of a progress bar costs processor time.
    pub(crate) fn wait_for(&self, condition: &str) {
        let started = Instant::now();
        let script =
            format!("new Promise(requestAnimationFrame).then(async () => Boolean({condition}))");
        while self.eval(&script) != true {
            assert!(started.elapsed() < WAIT_MAX, "{condition}: {:?}", self.browser.console());
            std::thread::sleep((started.elapsed() / 8).min(Duration::from_millis(250)));
        }
    }

    /// Waits for a download. Its file is missing or empty until it is complete.
    fn wait_for_file(&self, path: &Path) {
        let started = Instant::now();
        while !path.metadata().is_ok_and(|file| file.len() > 0) {
            assert!(started.elapsed() < WAIT_MAX, "{} is not downloaded", path.display());
            self.wait_until_ready();
        }
    }

    pub(crate) fn wait_until_ready(&self) {
        self.wait_for(IS_READY);
    }

    /// Clicks the centre of an element once it is visible and not covered, without waiting for the
    /// page to update.
    pub(crate) fn start(&self, selector: &str) {
        let (x, y) = self.centre_of(selector);
        self.browser.click(x, y);
    }

    /// Scrolls to an element, and returns its centre once that is visible and not covered.
    pub(crate) fn centre_of(&self, selector: &str) -> (f64, f64) {
        let element = format!("$({})", json!(selector));
        assert_eq!(
            self.eval(&format!("{element} !== null")),
            true,
            "an element matches {selector}"
        );
        let centre = format!(
            "({element}.scrollIntoView({{block: 'center'}}), \
             ((box) => [box.x + box.width / 2, box.y + box.height / 2])({element}.getBoundingClientRect()))"
        );
        self.wait_for(&format!("{element}.contains(document.elementFromPoint(...{centre}))"));
        let centre = self.eval(&centre);
        (centre[0].as_f64().expect("x"), centre[1].as_f64().expect("y"))
    }

    /// Clicks an element and waits for the result.
    pub(crate) fn click(&self, selector: &str) {
        self.start(selector);
        self.wait_until_ready();
    }

    /// Presses keys and waits for the result.
    pub(crate) fn press(&self, keys: &str) {
        self.browser.keys(keys);
        self.wait_until_ready();
    }

    /// Types over the value of a field and presses Enter.
    pub(crate) fn enter(&self, selector: &str, value: &str) {
        self.click(selector);
        self.eval("document.activeElement.select()");
        self.press(&format!("{value}{ENTER}"));
    }

    /// Replaces the scenario's text, as pasting into the editor and leaving it does.
    pub(crate) fn paste(&self, text: &str) {
        self.click("#tab-text");
        self.click("#source");
        self.eval("document.activeElement.select()");
        self.eval(&format!("document.execCommand('insertText', false, {})", json!(text)));
        self.press(TAB);
    }

    /// Returns the link or the command in the Share dialog.
    pub(crate) fn shared_link(&self) -> String {
        self.click("#share");
        let link = self.string("$('#link').value");
        self.press(ESCAPE);
        // Under `play`, the link is the quoted argument of a command.
        link.strip_suffix('"').unwrap_or(&link).to_owned()
    }
}
