# shellcheck shell=bash
# Functions for a compiled muster, which may be for another architecture. The libraries of such a program are those of Debian's
# cross packages, in /usr/MACHINE-linux-gnu.

machine_of() { # program; prints the name of `uname -m`
    if readelf --file-header "$1" | grep -q AArch64; then echo aarch64; else echo x86_64; fi
}
architecture_of() { # program; prints the name that Debian and Docker use
    machine_of "$1" | sed 's/x86_64/amd64/; s/aarch64/arm64/'
}
is_native() { [ "$(machine_of "$1")" = "$(uname -m)" ]; }
needed_libraries() { readelf --dynamic "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'; }
needed_versions() { readelf --version-info --wide "$1" | sed -n '/^Version needs/,$s/.* Name: \([^ ]*\) .*/\1/p' | sort -uV; }

run_program() { # program, arguments
    if is_native "$1"; then "$@"; else "qemu-$(machine_of "$1")" -L "/usr/$(machine_of "$1")-linux-gnu" "$@"; fi
}
# tools/portable-build has already stripped a program of another architecture.
install_stripped() { # program, target
    install -D "$1" "$2"
    ! is_native "$1" || strip --strip-all "$2"
}
