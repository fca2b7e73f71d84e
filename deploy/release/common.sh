# shellcheck shell=bash disable=SC2034
# What the scripts beside this share. Each takes a built binary first, and its result depends on no clock, umask or locale.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C TZ=UTC
umask 022

die() { echo "${0##*/}: $*" >&2; exit 1; }

here=$(dirname "$(realpath "$0")")
source=$(realpath "$here/../..")
[[ -f $1 && -x $1 ]] || die "\`$1\` is no program: name a built takt"
binary=$(realpath "$1")
version=$("$binary" --version | cut -d' ' -f2)
architecture=$(dpkg --print-architecture)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$source" log -1 --format=%ct)} || die "this is no checkout: set SOURCE_DATE_EPOCH"
export SOURCE_DATE_EPOCH
export ZSTD_CLEVEL=${ZSTD_CLEVEL:-19}
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# put FILE DESTINATION: a file that is no program, whatever its mode in the checkout.
put() { install -D --mode=644 "$1" "$2"; }

# settle DIRECTORY: everything in it is as old as the source.
settle() { find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +; }

# archive FILE DIRECTORY NAME…: a tar file, packed as its name says.
archive() {
    tar --create --auto-compress --file "$1" --directory "$2" \
        --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=go=rX "${@:3}"
}

# The directory of Debian's libraries. A release uses these, even if a separately installed compiler
# has its own copies.
debian_library_dir() {
    echo "/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)"
}

# The paths of the binary's shared libraries and of its loader.
libraries() {
    local found
    found=$(LD_LIBRARY_PATH=$(debian_library_dir) ldd "$binary")
    [[ $found != *"not found"* ]] || die "libraries are missing: $found"
    grep --only-matching '/[^ ]*' <<<"$found"
}

# The Debian packages whose files are in the image.
packages() {
    local library all
    all=$(libraries)
    echo ca-certificates
    for library in $all; do
        # dpkg knows a file by one of /lib and /usr/lib, which are the same directory.
        dpkg-query --search "*${library#/usr}" | sed -n 's/:.*//p;q' || die "\`$library\` is of no Debian package"
    done | sort --unique
}

# inventory ROOT: says which those are where scanners of images without dpkg look for it.
inventory() {
    local package all
    # Not in the head of the loop, where a failure would go unnoticed.
    all=$(packages)
    put /etc/os-release "$1/etc/os-release"
    mkdir --parents "$1/var/lib/dpkg/status.d"
    for package in $all; do
        dpkg-query --status "$package" >"$1/var/lib/dpkg/status.d/$package"
    done
}

# furnish PREFIX: the binary, and what goes with it in the tarball and in the Debian package.
furnish() {
    local file
    install -D "$binary" "$1/bin/takt"
    mkdir --parents "$1"/share/{man/man1,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
    "$binary" man "$1/share/man/man1" >/dev/null
    gzip --best --no-name "$1"/share/man/man1/*
    "$binary" completion bash >"$1/share/bash-completion/completions/takt"
    "$binary" completion zsh >"$1/share/zsh/vendor-completions/_takt"
    "$binary" completion fish >"$1/share/fish/vendor_completions.d/takt.fish"
    put "$source/deploy/prometheus/alerts.yaml" "$1/share/takt/prometheus/alerts.yaml"
    for file in $(cd "$source/deploy" && find grafana/provisioning -type f); do
        put "$source/deploy/$file" "$1/share/takt/$file"
    done
    for file in "$source"/docs/{,developers/}*.md; do
        put "$file" "$1/share/doc/takt/${file#"$source"/}"
    done
}
