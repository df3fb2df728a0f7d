#!/bin/sh
# Builds the Dockerfile of a repository without a registry, and without compiling.
#
# usage: build_image.sh REPOSITORY PROGRAM FOLDER
#
# Writes the image to FOLDER/image.tar, and the files that cargo would have compiled to FOLDER/context.
set -eu
repository=$1 program=$2 folder=$3
export TMPDIR="$folder"

buildah() {
    command buildah --root "$folder/storage" --runroot "$folder/run" --storage-driver vfs "$@"
}

# The stand-in for Rust's image has a few programs of this machine.
base=$folder/base
mkdir -p "$base" "$folder/context"
for file in /bin/sh /bin/bash /usr/bin/cp /usr/bin/grep /usr/bin/mkdir /usr/bin/rm /usr/bin/ldd \
    /etc/ssl/certs/ca-certificates.crt; do
    cp --parents --dereference "$file" "$base"
done
ldd /bin/sh /bin/bash /usr/bin/cp /usr/bin/grep /usr/bin/mkdir /usr/bin/rm "$program" |
    sed -n 's|^[^/]*\(/[^ ]*\) (0x.*|\1|p' | sort -u | xargs cp --parents --dereference --target-directory "$base"

# Its cargo saves the sources, and installs the program that is already built.
cat > "$base/usr/bin/cargo" <<'END'
#!/bin/sh
set -eu
test "$1 $2 $3 $4 $5" = "install --locked --path crates/tidings --root"
cp --archive . /context
mkdir -p "$6/bin"
cp /program "$6/bin/tidings"
END
chmod +x "$base/usr/bin/cargo"

container=$(buildah from scratch)
buildah add --quiet "$container" "$base" /
buildah config --env PATH=/usr/bin:/bin "$container"
buildah commit --quiet --rm --format docker "$container" "$(sed -n 's/^FROM \(.*\) AS build$/\1/p' "$repository/Dockerfile")"

# Only Docker's format has a health check.
buildah build --pull=never --isolation chroot --format docker --identity-label=false \
    --volume "$program:/program:ro" --volume "$folder/context:/context" \
    --tag "docker-archive:$folder/image.tar" "$repository"
