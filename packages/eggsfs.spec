# release.sh defines the version, and the directory with the files of the Debian packages for servers and clients.
# The programs keep their symbols, for backtraces.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
# Only the NFS gateway needs Python.
%global __requires_exclude python

Name: eggsfs
Version: %{eggsfs_version}
Release: 1
Summary: Distributed file system for large files
License: Apache-2.0 OR MIT
Requires: fuse3, tar
Requires(post): systemd
Recommends: logrotate

%description
EggsFS spreads files over the disks of many machines. This package has the
servers, the mount and the tools. No server starts before you enable it.

%install
cp -a %{eggsfs_files}/. %{buildroot}
find %{buildroot}/usr ! -type d -printf '/usr/%%P\n' -o -name 'eggs*' -printf '%%%%dir /usr/%%P\n' \
    -o -path '*/share/*eggsfs*/*' -printf '%%%%dir /usr/%%P\n' >files

%files -f files
%dir /etc/eggsfs
%config(noreplace) /etc/eggsfs/*
%config(noreplace) /etc/logrotate.d/*

%post
systemd-sysusers eggsfs-server.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop eggsfs-backup.timer 'eggsgc@*' 'eggsblocks@*' 'eggscdc@*' 'eggsshard@*' 'eggsshuckle@*'
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload
