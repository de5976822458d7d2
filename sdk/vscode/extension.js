// Connects VS Code to `splitbrain lsp` for RON files.

const vscode = require("vscode");
const { LanguageClient } = require("vscode-languageclient/node");

/** @type {LanguageClient | undefined} */
let client;

/** @returns {Promise<void>} */
function activate() {
  const command = vscode.workspace.getConfiguration("splitbrain").get("path", "splitbrain");
  client = new LanguageClient("splitbrain", { command, args: ["lsp"] }, { documentSelector: [{ language: "ron" }] });
  return client.start();
}

/** @returns {Promise<void> | undefined} */
function deactivate() {
  return client?.isRunning() ? client.stop() : undefined;
}

module.exports = { activate, deactivate };
