# shellcheck shell=sh
# Uses each variable of `eggsrun exec`. Prints "content", and exits with 7.
mkdir "$XDG_CONFIG_HOME/eggsfs" # eggsrun must not have made it, and eggscli must leave it empty
echo content >"$EGGS_MOUNT/file"
eggscli cat /file
eggscli access metrics-token issue test >/dev/null # needs the cluster secret
curl -fsS --noproxy '*' -o /dev/null "$EGGS_DASHBOARD/health/live"
eggsrun pause gc0
test -s "$EGGS_RUN_DIR/run/gc0.pid"
rmdir "$XDG_CONFIG_HOME/eggsfs"
exit 7
