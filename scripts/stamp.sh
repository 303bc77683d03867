#!/bin/sh
# stamp.sh PROGRAM...: writes the commit into linked programs, for `--version`. See common/obs/src/version.rs.
set -eu

text=$(mktemp)
trap 'rm -f "$text"' EXIT
commit=$(cd "$(dirname "$0")" && python3 -Bc 'import provenance; print(provenance.name_commit())' 2>/dev/null) || commit=unknown
printf '%-32s' "commit $commit" >"$text"
for program; do
    # The program may be running, and cargo has a hard link to it.
    objcopy --update-section .eggs_commit="$text" "$program" "$program.$$"
    mv "$program.$$" "$program"
done
