# tools/packages defines version, staged (directory with the files) and scripts (this directory).
Name: muster
Version: %{version}
Release: 1
Summary: Control plane for Wazuh agents, replicated with Raft
License: Apache-2.0 AND MIT AND BSD-2-Clause AND BSD-3-Clause AND BlueOak-1.0.0 AND CDLA-Permissive-2.0 AND ISC AND MPL-2.0 AND Unicode-3.0 AND Zlib
Requires: ca-certificates
Requires(post): shadow-utils

%global _build_id_links none
%global debug_package %{nil}
# Early releases of RHEL 8 cannot read zstd.
%global _binary_payload w1.xzdio
%global __os_install_post %{nil}

%description
Several nodes replace the Wazuh master. They keep agents, groups, users and commands in one Raft log. Unmodified
Wazuh 4.x agents enroll with any node and connect to any node.

%install
cp -a %{staged}/. %{buildroot}

%files -f %{staged}.files
%defattr(-,root,root)

%post -f %{scripts}/setup.sh

%posttrans -f %{scripts}/restart.sh

%preun
[ "$1" -eq 0 ] || exit 0 # an upgrade
%{expand:%(cat %{scripts}/stop.sh)}
