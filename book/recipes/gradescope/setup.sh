#!/usr/bin/env bash
# Gradescope runs this once, to build the image. Only the labs need Python.
set -euo pipefail

if ! command -v python3; then
    apt-get update
    apt-get install -y python3
fi
