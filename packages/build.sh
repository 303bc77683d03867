#!/bin/sh
# Packs compiled programs for Debian: build.sh PROGRAMS OUT, with the directory of the programs and
# where the packages go. docs/operate/packages.md says what is in them.
set -eu

programs=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
root=$(realpath "$(dirname "$0")/..")
# The programs of each package, with the sections of their manual pages.
SERVER='eggsblocks.8 eggscdc.8 eggsgc.8 eggsrun.1 eggsshard.8 eggsshuckle.8'
CLIENT='eggscli.1 eggscsi.8 eggsfuse.8 eggss3.8'

for page in $SERVER $CLIENT; do
    if ! [ -x "$programs/${page%.*}" ]; then
        echo "build.sh: $programs/${page%.*} is missing: run \`make dist\`, or name the directory with the programs: PACKED=..." >&2
        exit 1
    fi
done
if ldd "$programs/eggsshard" | grep -q librocksdb; then
    echo "build.sh: $programs/eggsshard needs a RocksDB that only this machine has: pack the programs of \`make dist\`" >&2
    exit 1
fi
VERSION=${VERSION:-$("$programs/eggscli" --version | cut -d' ' -f2)}
export VERSION

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT INT TERM
tree=$work/eggsfs
mkdir -p "$tree/programs/server" "$tree/programs/client" "$tree/kmod"
cp -R "$root/packages/debian" "$root/packages/server" "$root/packages/client" "$root/packages/nfs" "$root/docs" "$root/README.md" "$tree"
mkdir "$tree/server/conf" "$tree/monitoring"
cp "$root/packages/monitoring/prometheus.yml" "$root/packages/monitoring/rules.yml" "$tree/monitoring"
python3 "$root/packages/monitoring/boards.py" "$tree/monitoring/grafana"
(cd "$root/kmod" && cp -R codec net cluster read write vfs ./*.h Kbuild Makefile conftest.sh README.md "$tree/kmod")
for page in $SERVER; do cp "$programs/${page%.*}" "$tree/programs/server"; done
for page in $CLIENT; do cp "$programs/${page%.*}" "$tree/programs/client"; done
for package in server client; do
    python3 "$root/packages/sbom.py" "eggsfs-$package" "$VERSION" "$tree/programs/$package"/* >"$tree/eggsfs-$package.cdx.json"
    python3 "$root/packages/sbom.py" --notices "eggsfs-$package" "$VERSION" "$tree/programs/$package"/* >"$tree/$package/NOTICE"
done

for page in $SERVER $CLIENT; do "$programs/${page%.*}" --generate "$tree/manual" --section "${page#*.}"; done
# A configuration file has a head of its own, or none, and with their defaults all options that the unit does not give.
for unit in "$tree"/server/units/*@.service; do
    program=$(basename "$unit" @.service)
    given=$(grep -o -e '--[a-z-]*' "$unit" | tr '\n' ' ')
    {
        echo "# Options of $program@.service, with their defaults. After a change: systemctl restart '$program@*'"
        echo
        cat "$tree/server/$program.toml" 2>/dev/null || true
        awk -v given=" $given" -v RS= -v ORS='\n\n' -F '\n' '{ split($NF, word, /[# ]/) } !index(given, " --" word[2] " ")' \
            "$tree/manual/options/$program"
    } >"$tree/server/conf/$program.toml"
done

# One entry, with the date of the last change of the source: the same source makes the same packages.
SOURCE_DATE_EPOCH=$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)
export SOURCE_DATE_EPOCH
maintainer="${DEBFULLNAME:-The EggsFS authors} <${DEBEMAIL:-eggsfs@localhost}>"
sed -i "s/@MAINTAINER@/$maintainer/" "$tree/debian/control"
cat >"$tree/debian/changelog" <<END
eggsfs ($VERSION) unstable; urgency=medium

  * What has changed is in the history of the source.

 -- $maintainer  $(date -uRd "@$SOURCE_DATE_EPOCH")
END

cd "$tree"
if ! dpkg-buildpackage --no-sign --build=binary >"$work/log" 2>&1; then
    cat "$work/log" >&2
    exit 1
fi
rm -f "$out"/eggsfs-*.deb
cp "$work"/*.deb "$out"
ls "$out"/*.deb
