#!/bin/sh
# Runs no init script.
exit 0
