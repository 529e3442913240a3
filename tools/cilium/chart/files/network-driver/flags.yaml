# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The flags that the driver adds to Cilium's programs. Any other key in cilium-config would change Cilium itself.
- allow-shared-rdma
- cdi-spec-dir
- cilium-vlan-bypass
- cluster-cidrs
- enable-cilium-network-driver
- enable-network-driver
- gate-hook-path
- host-run-dir
- journal-backup-dir
- journal-dir
- kubelet-root-dir
- net-sysctl-path
- network-driver-address-grace-period
- network-driver-agent-selector
- network-driver-multus-namespaces
- network-driver-nad-isolation
- network-driver-nad-namespaces
- network-driver-names-in-metrics
- network-driver-omit-podnetinfo
- network-driver-policies
- network-driver-refresh-interval
- network-driver-services
- network-driver-webhook-port
- network-driver-write-burst
- network-driver-write-qps
- nri-plugin-index
- nri-socket-path
- refused-runtime-handlers
- renew-interfaces
- report-unenforced-policies
- sysfs-path
- talos-default-dhcp-off
