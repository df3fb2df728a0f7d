#!/bin/sh
# The command line, for the tests that all clients share: see README.md. The verb publish-lines uses one process for all
# keys, and prints nothing.
set -eu
verb=$1 topic=$2
case $verb in
follow) exec "$TIDINGS_BIN" stream "$topic" --from beginning --output json ;;
follow-new) exec "$TIDINGS_BIN" stream "$topic" --from now --output json ;;
publish-lines)
    while read -r key; do
        printf '{"Topic":"%s","Type":"Told","Key":"%s"}\n' "$topic" "$key"
    done | "$TIDINGS_BIN" publish --ndjson - >&2
    exit
    ;;
esac
while read -r key; do
    case $verb in
    publish) "$TIDINGS_BIN" publish "$topic" Told --key "$key" ;;
    emit) "$TIDINGS_BIN" emit "$topic.Told=$key" ;;
    get) "$TIDINGS_BIN" state get "$topic" "$key" ;;
    esac >&2 </dev/null
    echo "$key"
done
