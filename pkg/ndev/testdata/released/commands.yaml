# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Command lines from the manuals of the releases, and from cases that once broke. recorded.jsonl has the releases that
# accepted each of them, and the fields of their JSON. A command that changes a cluster runs as a dry run, or else with
# --help, which checks only its flags. An exception needs the wrong result that it corrects.
- args: --no-headers
- args: -o json
- args: --node node1 -o wide
- args: --node node1 -o json
- args: --unhealthy -o json
- args: -n default -o json
- args: --pool sriov-pool --network storage -o json
- args: --node node2 --node node1 -o json
- args: pod app -n default -o json
- args: pod default/second -o json
- args: pod default/away -o json
- args: pod default/pending -o json
- args: pod default/plain -o json
- args: version
- args: -A -o json
  cluster: networks.yaml
- args: list -o json
  cluster: networks.yaml
- args: describe lan -o json
  cluster: networks.yaml
- args: describe storage -o json
  cluster: networks.yaml
- args: describe clash -o json
  cluster: networks.yaml
- args: connectivity bridged --help
- args: create backup --sriov ens1f0 --vlan 101 --subnet 10.2.0.0/24 --subnet 2001:db8:2::/64
    --dry-run=client -o json
- args: create blue --sriov ens1f0 --vlan 202 --subnet 10.80.0.0/24 --static-range 10.80.0.10-10.80.0.29
    --namespaces tenant-blue --dry-run=client -o json
- args: create bridged --bridge br0 --vlan 10 --subnet 10.10.0.0/24 --dry-run=client -o json
- args: create cameras --vlan 30 --subnet 10.30.0.0/24 --dry-run=client -o json
  wrongResult: &chosenMAC A pod could take the router's MAC address, although nobody had allowed that.
  lost: &allowChosenMAC [List.items.CiliumNetworkDriverNetwork.spec.allowChosenMAC]
- args: create direct --nic ens2f0 --subnet 10.4.0.0/24 --dry-run=client -o json
- args: create fixed --subnet 192.168.1.0/24 --gateway 192.168.1.1 --multicast
    --range 192.168.1.200-192.168.1.249 --static-range 192.168.1.50-192.168.1.59 --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create fixed --subnet 192.168.1.0/24 --range 192.168.1.200-192.168.1.249 --gateway 192.168.1.1
    --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create guarded --vlan 51 --subnet 10.51.0.0/24 --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create lan --dhcp --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create lan --macvlan eth0 --dhcp --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create lan --macvlan eth0 --subnet 192.168.1.0/24 --range 192.168.1.200-192.168.1.249
    --gateway 192.168.1.1 --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create red --sriov ens1f0 --vlan 201 --subnet 10.80.0.0/24 --static-range 10.80.0.10-10.80.0.29
    --namespaces tenant-red --dry-run=client -o json
- args: create sensors --ipvlan ens2f0 --subnet 10.3.0.0/24 --range 10.3.0.100-10.3.0.199 --dry-run=client -o json
- args: create storage --sriov ens1f0 --vfs 4 --pool sriov-pool --vlan 100 --subnet 10.1.0.0/24
    --dry-run=client -o json
- args: create storage --sriov ens1f0 --vfs 4 --vlan 100 --subnet 10.1.0.0/24 --dry-run=client -o json
- args: create userplane --sriov ens1f0 --vlan 200 --subnet 10.20.0.0/24 --dry-run=client -o json
- args: delete backup --help
- args: delete lan --ignore-not-found --help
- args: policy app db 5432 --help
- args: set fixed --multicast --help
- args: set fixed --static-range 192.168.1.50-192.168.1.59 --help
- args: set storage --static-range 10.1.0.50-10.1.0.59 --dry-run --help
- args: create lan --macvlan eth0 --dhcp --timeout 1m --timeout 5m --dry-run=client -o json
  wrongResult: The first value of the repeated flag had no effect.
- args: create lan --macvlan eth0 --macvlan eth1 --dhcp --dry-run=client -o json
  wrongResult: The first value of the repeated flag had no effect.
- args: create lan --macvlan eth0 --dhcp -n home -n media --dry-run=client -o json
  wrongResult: The first value of the repeated flag had no effect.
- args: create lan --macvlan eth0 --dhcp -l rack=1 --namespaces red,blue --dry-run=client -o json
  wrongResult: A pod could take the host name of another namespace's pod.
  lost: [List.items.CiliumNetworkDriverNetwork.spec.dhcp.sendHostname]
- args: convert --exclude-allocated --help
- args: convert -f testdata/released/nad-macvlan.yaml -f testdata/released/pod-annotated.yaml -o json
- args: convert -f testdata/released/multus.yaml -o json
  wrongResult: &ofRelease3 >-
    Release 0.3.0 created VFs on a PF of the right name but another vendor, and gave a pod other routes than the CNI
    plugin did. The fields are now pfSelectors and cni.routes. Up to release 0.10.0, the pools let any claim choose any
    VLAN. The VLAN and the MTU are now in a network.
  lost: &sinceRelease3
  - List.items.CiliumNetworkDriverClusterConfig.spec.spec.deviceManagerConfigs.sriov.ifaces
  - List.items.ResourceClaimTemplate.spec.spec.devices.config.opaque.parameters.mtu
  - List.items.ResourceClaimTemplate.spec.spec.devices.config.opaque.parameters.routes
  - List.items.ResourceClaimTemplate.spec.spec.devices.config.opaque.parameters.vlan
- args: convert -f testdata/released/multus.yaml --namespace-isolation -o json
  wrongResult: *ofRelease3
  lost: *sinceRelease3
- args: convert -f testdata/released/both-forms.yaml -o json
- args: convert -f testdata/released/both-forms-overlap.yaml -o json
  wrongResult: Both networks allocated 10.5.0.50 to 10.5.0.99 in one VLAN, so two pods could get one address.
- args: convert -f testdata/released/cloud-nic.yaml -o json
- args: convert -f testdata/released/dpdk.yaml -o json
- args: convert -f testdata/released/two-policies.yaml -o json
  wrongResult: The status was 0, although the pool of the policy all took every VF, and the pod never started.
- args: convert -f testdata/released/same-device.yaml -o json
- args: convert -f testdata/released/misindented-vm.yaml -o json
  wrongResult: The status was 0, although the virtual machine was not read.
- args: create red --macvlan eth1 --pool lan --vlan 10 --dhcp --dry-run=client -o json
  wrongResult: *chosenMAC
  lost: *allowChosenMAC
- args: create fast --sriov ens1f0 --vfs 4 --dpdk --publish-pfs --dry-run=client -o json
- args: create roce --sriov ens1f0 --rdma --subnet 10.1.0.0/24 --dry-run=client -o json
- args: convert -f testdata/released/multus.yaml --restrict-claims -o json
- args: create fast --nic ens2f0 --dpdk --dry-run=client -o json
- args: convert -f testdata/released/dpdk.yaml --driver-version 0.7.0 -o json
  wrongResult: The output was for a driver that is too old for this plugin. The flag was removed.
- args: create lan --ipvlan default --subnet 192.168.1.0/24 --range 192.168.1.200-192.168.1.249 --dry-run=client -o json
- args: create fabric --nic ens1f0 --subnet 10.5.0.0/24 --policy-routed --allow-shared-rdma --dry-run=client -o json
- args: set storage --subnet 10.1.0.0/23 --vlan 101 --mtu 9000 --help
- args: delete storage --free-addresses --help
- args: capture team-a/app --duration 1m --snap-length 128 -w app.pcapng --help
- args: capture team-a/app -i net1 -c 100 --help
- args: observe app --verdict DROPPED --help
- args: set lan --bandwidth egress=100M,ingress=1G --help
- args: set lan --reachable-from-node --help
- args: create lan --dhcp --slaac --allow-infrastructure --dry-run=client -o json
- args: status --wait --timeout 5m --help
- args: check --devices --wiring --report report.md --yes --help
- args: diff -f networks.yaml --help
- args: set lan --keep-on-eth0 192.168.1.240-192.168.1.249 --help
- args: set fixed --allow-mac --help
- args: create leased --macvlan ens2f0 --dhcp --dry-run=client -o json
