# Packages a prebuilt binary. `cargo xtask release` defines the collector_* macros.

# Keep the binary unmodified, because profiles need its symbols.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
# Make the package reproducible.
%global _buildhost localhost
%global clamp_mtime_to_source_date_epoch 1
%global use_source_date_epoch_as_buildtime 1
%global _binary_payload w6.gzdio

Name: collector
Version: %{collector_version}
Release: 1
Summary: Telemetry collector with a clustered scraper
License: Apache-2.0
AutoReqProv: no
Requires(post): /usr/sbin/useradd
Recommends: ca-certificates, tzdata

%description
A drop-in replacement for Grafana Alloy. Several collectors can share their
scrape targets.

%install
cp -a "%{collector_files}/." "%{buildroot}"

%post -f %{collector_scripts}/postinst

%preun -f %{collector_scripts}/prerm

%postun -f %{collector_scripts}/postrm

%files
/usr/bin/collector
/usr/lib/systemd/system/collector.service
%config(noreplace) /etc/collector/config.alloy
%config(noreplace) /etc/sysconfig/collector
%license /usr/share/licenses/collector
