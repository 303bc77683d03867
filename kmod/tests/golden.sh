#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Prints the bytes that tests of the servers pin as a C table, so that the codec is tested against the same: golden.sh FILE...
set -eu
awk '
FNR == 1 { enum = ""; inside = FILENAME ~ /\.txt$/ }
FNR == 1 && inside { enum = FILENAME; gsub(/.*\/|\.txt$/, "", enum) }
/pin!\(/ { pending = 1; next }
pending { enum = $1; sub(/\[.*/, "", enum); pending = 0 }
/r#"/ { inside = 1; next }
/"#/ { inside = 0 }
inside && NF == 2 && $2 ~ /^([0-9a-f][0-9a-f])+$/ { printf "\t{ \"%s.%s\", \"%s\" },\n", enum, $1, $2 }
' "$@"
