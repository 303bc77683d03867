#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Mounts the cluster in the guest: mount.sh FOLDER [OPTION,...]. REGISTRY names another address.
mkdir -p "$1"
exec "${0%/*}/../../packages/client/mount.eggsfs" "${REGISTRY:-127.0.0.1:10001}" "$1" \
	-o "kernel,secret_file=$WORK/cluster/secret/client,${2:-}"
