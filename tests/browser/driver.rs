//! A headless browser, driven over WebDriver: as much of the protocol as these tests need.
//!
//! ```text
//!   Browser::open ──▶ chromedriver --port=0 ──▶ a session       drop ends both
//!   go · script · keys · size · theme · console · picture
//! ```
//!
//! It is Chromium, unless `SPLITBRAIN_BROWSER` is `firefox`. Firefox has no DevTools commands and no
//! console, so only the tests that need neither run in it.
//!
//! The protocol is JSON over HTTP to localhost, so a socket from the standard library is enough. A
//! client crate was rejected: even the smallest adds an async runtime to the dependencies.

use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// The timeout for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

/// One window of one browser.
pub(crate) struct Browser {
    driver: Child,
    port: u16,
    session: String,
    product: Product,
    /// The folder of its downloads.
    pub(crate) downloads: PathBuf,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Product {
    Chromium,
    Firefox,
}

impl Product {
    fn chosen() -> Self {
        match std::env::var("SPLITBRAIN_BROWSER").as_deref() {
            Err(_) | Ok("chromium") => Self::Chromium,
            Ok("firefox") => Self::Firefox,
            Ok(other) => {
                panic!("SPLITBRAIN_BROWSER is {other:?}; set it to `chromium` or `firefox`")
            }
        }
    }

    /// Starts the product's WebDriver server, and returns it with its port.
    fn start_driver(self) -> (Child, u16) {
        let (program, announcement) = match self {
            Self::Chromium => ("chromedriver", "successfully on port "),
            Self::Firefox => ("geckodriver", "Listening on 127.0.0.1:"),
        };
        let mut command = Command::new(program);
        command.arg("--port=0").stdout(Stdio::piped()).stderr(Stdio::null());
        let mut driver =
            command.spawn().unwrap_or_else(|error| panic!("this test needs {program}: {error}"));
        let mut lines = BufReader::new(driver.stdout.take().expect("stdout is piped")).lines();
        let port = loop {
            let line = lines.next().expect("the driver prints its port").expect("it is UTF-8");
            if let Some((_, rest)) = line.split_once(announcement) {
                break rest.trim_end_matches('.').parse().expect("the text is a valid port");
            }
        };
        // geckodriver goes on logging, and fails if the pipe is closed.
        std::thread::spawn(move || lines.map_while(Result::ok).count());
        (driver, port)
    }

    fn capabilities(self, downloads: &Path) -> Value {
        let timeouts = json!({ "script": RESPONSE_TIMEOUT.as_secs() * 1000 });
        match self {
            Self::Chromium => json!({
                "browserName": "chrome",
                "timeouts": timeouts,
                "goog:loggingPrefs": {"browser": "ALL"},
                "goog:chromeOptions": {"args": [
                    "--headless",
                    "--no-sandbox",
                    "--disable-gpu",
                    "--disable-quic",
                    "--no-first-run",
                    "--disable-background-networking",
                    "--disable-component-update",
                    "--disable-sync",
                    "--hide-scrollbars",
                ]},
            }),
            Self::Firefox => json!({
                "browserName": "firefox",
                "timeouts": timeouts,
                "moz:firefoxOptions": {"args": ["-headless"], "prefs": {
                    "browser.download.folderList": 2,
                    "browser.download.dir": downloads,
                    "browser.download.alwaysOpenPanel": false,
                }},
            }),
        }
    }
}

impl Browser {
    /// Starts a browser.
    pub(crate) fn open() -> Self {
        let product = Product::chosen();
        let (driver, port) = product.start_driver();
        let downloads = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("downloads-{port}"));
        std::fs::create_dir_all(&downloads).expect("the folder can be created");
        let wanted = json!({"capabilities": {"alwaysMatch": product.capabilities(&downloads)}});
        let mut browser = Self { driver, port, session: String::new(), product, downloads };
        let session = browser.call("POST", "/session", &wanted);
        session["sessionId"]
            .as_str()
            .expect("the response has a session id")
            .clone_into(&mut browser.session);
        if product == Product::Chromium {
            let behavior = json!({"behavior": "allow", "downloadPath": browser.downloads});
            browser.devtools("Browser.setDownloadBehavior", &behavior);
        }
        browser.size(1280, 1000);
        browser
    }

    /// Sends an HTTP request to the driver, and returns the `value` of its JSON response.
    fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let mut socket =
            TcpStream::connect(("127.0.0.1", self.port)).expect("the driver accepts connections");
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT)).expect("the read timeout can be set");
        let body = if method == "POST" { body.to_string() } else { String::new() };
        let (port, length) = (self.port, body.len());
        write!(
            socket,
            "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .expect("the request can be sent");
        let mut reader = BufReader::new(socket);
        let mut length = 0;
        loop {
            let mut line = String::new();
            reader.read_line(&mut line).expect("the driver responds");
            if let Some((name, value)) = line.trim().split_once(':')
                && name.eq_ignore_ascii_case("content-length")
            {
                length = value.trim().parse().expect("the text is a valid length");
            }
            if line.trim().is_empty() {
                break;
            }
        }
        let mut answer = vec![0; length];
        reader.read_exact(&mut answer).expect("the response is complete");
        let answer: Value = serde_json::from_slice(&answer).expect("the text is valid JSON");
        assert!(answer["value"]["error"].is_null(), "{path}: {}", answer["value"]);
        answer["value"].clone()
    }

    fn command(&self, command: &str, body: &Value) -> Value {
        self.call("POST", &format!("/session/{}/{command}", self.session), body)
    }

    /// Opens a URL.
    pub(crate) fn navigate(&self, address: &str) {
        self.command("url", &json!({ "url": address }));
    }

    /// Opens a file with a URL fragment.
    pub(crate) fn open_file(&self, path: &Path, hash: &str) {
        self.navigate("about:blank");
        self.navigate(&format!("file://{}{hash}", path.display()));
        let ready = self.script("return document.documentElement.dataset.ready");
        assert_eq!(ready, "yes", "the page did not initialize: {:?}", self.console());
    }

    /// Runs a script in the page.
    pub(crate) fn script(&self, script: &str) -> Value {
        self.script_with(script, &json!([]))
    }

    /// Runs a script in the page, with arguments.
    pub(crate) fn script_with(&self, script: &str, arguments: &Value) -> Value {
        self.command("execute/sync", &json!({"script": script, "args": arguments}))
    }

    /// Waits for two frames, so that all changes are drawn.
    pub(crate) fn wait_for_render(&self) {
        let script = "const done = arguments[0]; \
                      requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done, 80)));";
        self.command("execute/async", &json!({"script": script, "args": []}));
    }

    /// Presses keys one after the other.
    pub(crate) fn keys(&self, keys: &str) {
        let actions: Vec<Value> = keys
            .chars()
            .flat_map(|key| {
                [json!({"type": "keyDown", "value": key}), json!({"type": "keyUp", "value": key})]
            })
            .collect();
        self.command(
            "actions",
            &json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}),
        );
    }

    /// Presses a key while others are held down.
    pub(crate) fn chord(&self, keys: &str) {
        let down = keys.chars().map(|key| json!({"type": "keyDown", "value": key}));
        let up = keys.chars().rev().map(|key| json!({"type": "keyUp", "value": key}));
        let actions: Vec<Value> = down.chain(up).collect();
        self.command(
            "actions",
            &json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}),
        );
    }

    /// Clicks on a point in the window.
    pub(crate) fn click(&self, x: f64, y: f64) {
        self.click_times(x, y, 1);
    }

    /// Clicks on a point in quick succession. No earlier click counts towards a double click.
    pub(crate) fn click_times(&self, x: f64, y: f64, times: usize) {
        let (x, y) = (x.round() as i64, y.round() as i64);
        let mut actions = vec![json!({"type": "pointerMove", "duration": 0, "x": x, "y": y})];
        for _ in 0..times {
            actions.extend(["pointerDown", "pointerUp"].map(|it| json!({"type": it, "button": 0})));
        }
        self.call("DELETE", &format!("/session/{}/actions", self.session), &json!({}));
        self.command(
            "actions",
            &json!({"actions": [{"type": "pointer", "id": "mouse", "actions": actions}]}),
        );
    }

    /// Calls `work` in a second tab, and then returns to the first.
    pub(crate) fn in_second_tab(&self, work: impl FnOnce()) {
        let window = format!("/session/{}/window", self.session);
        let first = self.call("GET", &window, &json!({}));
        let second = self.command("window/new", &json!({"type": "tab"}));
        self.command("window", &json!({"handle": second["handle"]}));
        work();
        self.call("DELETE", &window, &json!({}));
        self.command("window", &json!({ "handle": first }));
    }

    /// Reloads the page.
    pub(crate) fn reload(&self) {
        self.command("refresh", &json!({}));
    }

    fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.command("goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }

    /// Resizes the window, in pixels.
    pub(crate) fn size(&self, width: u32, height: u32) {
        if self.product == Product::Firefox {
            self.command("window/rect", &json!({"width": width, "height": height}));
            return;
        }
        self.devtools(
            "Emulation.setDeviceMetricsOverride",
            &json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}),
        );
    }

    /// Sets the preferred colour scheme.
    pub(crate) fn set_color_scheme(&self, scheme: &str) {
        let feature = json!({"name": "prefers-color-scheme", "value": scheme});
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": [feature] }));
    }

    /// Emulates print media.
    pub(crate) fn print_media(&self) {
        self.devtools("Emulation.setEmulatedMedia", &json!({"media": "print"}));
    }

    /// The number of printed pages.
    pub(crate) fn printed_pages(&self) -> usize {
        let paper = self.command("print", &json!({"background": true}));
        let letters = paper.as_str().expect("the PDF is a base64 string");
        let bytes = decode_base64(letters);
        // Each page of a document is an object of this type; the tree of pages is another one.
        let is_page = |window: &&[u8]| window.starts_with(b"/Type /Page") && window[11] != b's';
        bytes.windows(12).filter(is_page).count()
    }

    /// Returns all nodes of the accessibility tree.
    pub(crate) fn accessibility_tree(&self) -> Vec<Value> {
        self.devtools("Accessibility.enable", &json!({}));
        let tree = self.devtools("Accessibility.getFullAXTree", &json!({}));
        tree["nodes"].as_array().expect("the value is an array").clone()
    }

    /// The console messages since the last call.
    pub(crate) fn console(&self) -> Vec<String> {
        if self.product == Product::Firefox {
            return Vec::new();
        }
        let lines = self.command("se/log", &json!({"type": "browser"}));
        let lines = lines.as_array().expect("the value is an array").iter();
        // Only the tests read pixels back, and the browser warns about that.
        let is_of_the_page = |line: &&Value| {
            !line["message"].as_str().is_some_and(|text| text.contains("willReadFrequently"))
        };
        lines
            .filter(is_of_the_page)
            .map(|line| format!("{}: {}", line["level"], line["message"]))
            .collect()
    }
}

fn decode_base64(encoded: &str) -> Vec<u8> {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let values: Vec<u32> =
        encoded.chars().filter_map(|one| ALPHABET.find(one)).map(|place| place as u32).collect();
    let mut bytes = Vec::new();
    for four in values.chunks(4) {
        let word = four.iter().fold(0, |word, value| word << 6 | value) << (6 * (4 - four.len()));
        let whole = [word >> 16, word >> 8, word].map(|part| (part & 0xff) as u8);
        bytes.extend_from_slice(&whole[..four.len() - 1]);
    }
    bytes
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !self.session.is_empty() && !std::thread::panicking() {
            self.call("DELETE", &format!("/session/{}", self.session), &json!({}));
        } else if !self.session.is_empty() {
            // The test has failed already; a driver that is gone must not hide why.
            _ = TcpStream::connect(("127.0.0.1", self.port)).and_then(|mut socket| {
                socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
                let Self { session, port, .. } = self;
                write!(
                    socket,
                    "DELETE /session/{session} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n\r\n"
                )?;
                socket.read_exact(&mut [0])
            });
        }
        _ = self.driver.kill();
        _ = self.driver.wait();
        _ = std::fs::remove_dir_all(&self.downloads);
    }
}
