// Reads the run that is embedded in a report. The playground passes `data` as an argument instead.

const data = JSON.parse(document.getElementById("data").textContent);
