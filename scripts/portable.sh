#!/bin/sh
# portable.sh COMMAND...: runs a build whose programs need only glibc 2.28, and no other library (ADR 119).
# The headers and libraries come from conda-forge. Without them, the build uses those of this machine, and says so.
set -eu

GLIBC=2.28
GCC=12.4.0
prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/glibc-$GLIBC-gcc-$GCC
wrappers=$prefix/wrappers

if ! [ -e "$prefix/installed" ]; then
    if [ "$(uname -m)" != x86_64 ] || ! installer=$(command -v micromamba || command -v mamba || command -v conda); then
        echo "the result needs the libraries of this machine: a portable build needs x86-64 and micromamba" >&2
        exec "$@"
    fi
    echo "installing glibc $GLIBC from conda-forge into $prefix" >&2
    rm -rf "$prefix"
    "$installer" create -q -y -p "$prefix" --override-channels -c conda-forge \
        "sysroot_linux-64=$GLIBC" "gxx_impl_linux-64=$GCC" >/dev/null
    mkdir "$wrappers"
    # Rust and its crates ask for these two as shared libraries. The linker finds these scripts first.
    echo 'INPUT(-l:libstdc++.a)' >"$wrappers/libstdc++.so"
    echo 'INPUT(-l:libgcc_eh.a -l:libgcc.a)' >"$wrappers/libgcc_s.so"
    triple=x86_64-conda-linux-gnu
    gcc=$prefix/lib/gcc/$triple/$GCC
    flags="-Qunused-arguments --sysroot='$prefix/$triple/sysroot' -B'$gcc' -L'$wrappers' -L'$gcc'"
    headers="-nostdinc++ -isystem '$gcc/include/c++' -isystem '$gcc/include/c++/$triple'"
    printf '#!/bin/sh\nexec clang %s "$@"\n' "$flags" >"$wrappers/clang"
    printf '#!/bin/sh\nexec clang++ %s "$@"\n' "$flags $headers" >"$wrappers/clang++"
    chmod +x "$wrappers"/clang*
    touch "$prefix/installed"
fi
CC=$wrappers/clang CXX=$wrappers/clang++ CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=$wrappers/clang exec "$@"
