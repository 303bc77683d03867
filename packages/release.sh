#!/usr/bin/env bash
# release.sh OUT PROGRAM...: gathers the files of a release, from what `make deb image python-wheel book` has built.
# The tarball and the RPM get their files from the Debian packages, so that the three cannot differ.
set -euo pipefail
umask 022

out=$(realpath -m "$1")
shift
root=$(realpath "$(dirname "$0")/..")
built=$CARGO_TARGET_DIR
version=$("$1" --version | cut -d' ' -f2)
name=eggsfs-$version
SOURCE_DATE_EPOCH=$(git -C "$root" log -1 --format=%ct)
export SOURCE_DATE_EPOCH

fail() {
    echo "release.sh: $1" >&2
    exit 1
}

check_portable() { # FILE
    local libraries glibc
    libraries=$(objdump -p "$1" | awk '$1 ~ /^(NEEDED|RPATH|RUNPATH)$/ && $2 !~ /^(lib(c|m|dl|rt|util|pthread)\.so|ld-linux)/ { printf " %s", $2 }')
    glibc=$(objdump -p "$1" | sed -n 's/.* GLIBC_2\.\([0-9]*\).*/\1/p' | sort -n | tail -n 1)
    [[ -z $libraries && $glibc -le 28 ]] || fail "$1 needs glibc 2.$glibc$libraries: build it with micromamba in the PATH"
}

pack_folder() { # FOLDER-IN-WORK ARCHIVE
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf - "$1" | gzip -n >"$files/$2"
}

[[ ! -e $out || -e $out/SHA256SUMS || -z $(ls -A "$out") ]] || fail "$out has other files than a release: give another RELEASE"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files
top=$work/$name
mkdir -p "$files" "$top/system"

cp "$built"/deb/eggsfs-*_"$version"_*.deb "$built/image/$name.oci.tar" "$built/wheels/$name"-*.whl "$files"
python3 -m zipfile -e "$files"/*.whl "$work/wheel"
for file in "$@" "$work"/wheel/eggsfs/*.so; do check_portable "$file"; done
for package in server client doc; do dpkg-deb -x "$files/eggsfs-${package}_"*.deb "$top/system"; done
rm -r "$top/system/usr/share/lintian"

echo "packing the RPM"
rpmbuild --quiet -bb --define "_topdir $work/rpm" --define "eggsfs_version $version" --define "eggsfs_files $top/system" \
    "$root/packages/eggsfs.spec"
mv "$work"/rpm/RPMS/*/*.rpm "$files"

echo "packing the tarball, the book and the charts"
mv "$top"/system/usr/bin/* "$top"
cp "$root"/packages/tarball/* "$root"/LICENSE-* "$root/CHANGELOG.md" "$top"
pack_folder "$name" "$name-linux-$(uname -m).tar.gz"
cp -R "$built/book" "$work/$name-book"
pack_folder "$name-book" "$name-book.tar.gz"
"$EGGSFS_CACHE/helm/bin/helm" package --version "$version" --destination "$files" "$root"/packages/helm/*/ >/dev/null
python3 "$root/packages/sbom.py" eggsfs "$version" "$@" >"$files/$name.cdx.json"

(cd "$files" && sha256sum eggsfs* >SHA256SUMS)
mkdir -p "$out"
rm -f "$out"/eggsfs-*
mv "$files"/* "$out"
ls -1sh "$out"
echo "EggsFS $("$1" --version | cut -d' ' -f2-) is in $out"
