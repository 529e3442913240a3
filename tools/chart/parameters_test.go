// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	drivertypes "github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// testParameters writes parameters to every kind of object that has them. The policy must refuse what the agent
// refuses, with the same message.
func (c *cluster) testParameters(t *testing.T) {
	const driver = v2alpha1.DefaultDriverName
	config := func(driver, parameters string) string {
		return fmt.Sprintf("config: [{opaque: {driver: %s, parameters: %s}}]", driver, parameters)
	}
	claim := func(driver, parameters string) error {
		_, err := c.objects.Resource(claimResource).Namespace("default").Create(t.Context(), object(t, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: parameters, namespace: default}
spec: {devices: {requests: [{name: net, exactly: {deviceClassName: net}}], %s}}`, config(driver, parameters)), metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	template := func(driver, parameters string) error {
		_, err := c.objects.Resource(templateResource).Namespace("default").Create(t.Context(), object(t, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: parameters, namespace: default}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: net}}], %s}}}`, config(driver, parameters)), metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	class := func(driver, parameters string) error {
		_, err := c.objects.Resource(classResource).Create(t.Context(), object(t, `
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: parameters}
spec: {%s}`, config(driver, parameters)), metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	kinds := map[string]func(driver, parameters string) error{"claim": claim, "template": template, "class": class}
	waitDenied(t, func() error { return claim(driver, `{"vlna": 5}`) })

	for _, parameters := range []string{
		`{"ipPool": "a"}`, `{"ip-pool": "a"}`, `{"networkConfig": "a"}`,
		`{"vlna": 5}`, `{"VLAN": 5}`, `{"vlan": 5000}`, `{"vlan": -1}`, `{"vlan": 4095}`, `{"vlan": "5"}`, `{"vlan": 5.5}`, `{"vlan": true}`,
		`{"vlan": null}`, `{"podIfName": null}`, `{"podIfName": 5}`, `{"podIfName": true}`, `{"podIfName": ["a"]}`, `{"podIfName": {"a": "b"}}`,
		`{"podIfName": ""}`, `{"podIfName": "0123456789abcdef"}`, `{"podIfName": "ääääääää"}`, `{"podIfName": "."}`, `{"podIfName": ".."}`,
		`{"podIfName": "lo"}`, `{"podIfName": "eth0"}`, `{"podIfName": "all"}`, `{"podIfName": "default"}`,
		`{"podIfName": "a/b"}`, `{"podIfName": "a:b"}`, `{"podIfName": "a%b"}`, `{"podIfName": "a b"}`, `{"vlan": 5, "podIfName": "a/b"}`,
		`{"network": 5}`, `{"network": null}`, `{"network": ""}`, `{"network": "a.b"}`, `{"network": "A"}`, `{"network": "-a"}`,
		`{"network": "` + strings.Repeat("a", 64) + `"}`, `{"network": "storage", "vlan": 0}`,
		`{"driver": 5}`, `{"driver": null}`, `{"driver": ""}`, `{"driver": "igbvf"}`, `{"driver": "vfio-pci", "podIfName": "net1"}`,
		`{"mac": 5}`, `{"mac": "02:00:00:00:00"}`, `{"mac": "01:00:5E:00:00:01"}`, `{"mac": "0000.0000.0000"}`,
		`{"mtu": 67}`, `{"mtu": "1500"}`, `{"ipv4Addr": "2001:db8::1/64"}`, `{"ipv6Addr": "x"}`, `{"ipv4Addr": 1}`,
		`{"interfaceSysctlIPv4": []}`, `{"interfaceSysctlIPv4": {"../all/forwarding": "1"}}`,
		`{"interfaceSysctlIPv6": {"arp_filter": "1"}}`, `{"interfaceSysctlIPv6": {"hop_limit": "064"}}`,
		`{"interfaceSysctlIPv4": {"arp_filter": true}}`, `{"driver": "vfio-pci", "interfaceSysctlIPv4": {"arp_filter": "1"}}`,
		`{"bridgePort": 1}`, `{"bridgePort": {"vlan": 1}}`, `{"bridgePort": {"trunk": []}}`,
		`{"bridgePort": {"trunk": [4095]}}`, `{"bridgePort": {"trunk": ["9-8"]}}`, `{"bridgePort": {"trunk": [true]}}`,
		`{"bridgePort": {"isolated": 1}}`, `{"bridgePort": {"taggedOnly": true}}`,
		`{"bond": true}`, `{"bond": {}}`, `{"bond": {"mode": "broadcast"}}`, `{"bond": {"mode": "ActiveBackup", "miimon": 1}}`,
		`{"bond": {"mode": "ActiveBackup", "allowSamePF": 1}}`, `{"bond": {"mode": "ActiveBackup", "fixedMAC": 1}}`,
		`{"bond": {"mode": "ActiveBackup", "allowSamePF": true}, "mac": "02:00:00:00:00:01"}`,
		`{"bond": {"mode": "BalanceXOR", "allowSamePF": true}}`, `{"bond": {"mode": "802.3ad", "fixedMAC": false}}`,
		`{"bond": {"mode": "ActiveBackup"}, "podIfName": "0123456789abcd"}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "preferred": true}]}`, `{"routes": [{"to": "::/0", "preferred": 1}]}`,
		`{"vhost": 1}`, `{"vhost": "true"}`, `{"vhost": null}`, `{"vhost": []}`, `{"vhost": {}}`, `{"rdmaEnv": "true"}`,
		`{"clock": true}`, `{"clock": ""}`, `{"clock": "read"}`, `{"clock": "Read", "driver": "vfio-pci"}`,
		`{"rdma": 1}`, `{"rdma": "true"}`, `{"rdma": null}`, `{"rdma": []}`, `{"driver": "vfio-pci", "rdma": true}`,
		`{"keepAddresses": 1}`, `{"keepAddresses": null}`, `{"keepAddresses": true, "vlan": 5}`, `{"keepAddresses": true, "driver": "vfio-pci"}`,
		`{"keepAddresses": true, "addresses": ["192.0.2.10/24"]}`, `{"keepAddresses": true, "routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1"}]}`,
		`{"addresses": "192.0.2.1"}`, `{"addresses": []}`, `{"addresses": {}}`, `{"addresses": null}`, `{"addresses": [7]}`, `{"addresses": [null]}`, `{"addresses": ["192.0.2.1/24", ""]}`,
		`{"addresses": [` + strings.Repeat(`"192.0.2.1",`, 16) + `"192.0.2.1"]}`, `{"addresses": ["192.0.2.01"]}`, `{"addresses": ["192.0.2.1/33"]}`,
		`{"addresses": ["192.0.2.1/024"]}`, `{"addresses": ["::ffff:192.0.2.1"]}`,
		`{"addresses": ["::ffff:192.0.2.1/120"]}`, `{"addresses": ["fe80::1%eth0"]}`, `{"addresses": ["0.0.0.0"]}`, `{"addresses": ["127.0.0.1/8"]}`, `{"addresses": ["ff02::1"]}`,
		`{"addresses": ["192.0.2.1/255.255.255.0"]}`, `{"addresses": ["192.0.2.1/255.0.255.0"]}`, `{"routes": [{"to": "10.0.0.0 255.240.0.0"}]}`,
		`{"addresses": ["224.0.0.1/24"]}`, `{"addresses": ["169.254.0.1/16"]}`, `{"addresses": ["fe80::1/64"]}`, `{"addresses": ["255.255.255.255/32"]}`,
		`{"addresses": ["192.0.2.1", "192.0.2.2"]}`, `{"addresses": ["2001:db8::1", "2001:db8::2"]}`, `{"addresses": ["` + strings.Repeat("1", 99) + `"]}`,
		`{"network": "storage", "addresses": ["192.0.2.1/24"]}`, `{"network": "storage", "routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1"}]}`,
		`{"routes": {}}`, `{"routes": []}`, `{"routes": null}`, `{"routes": ["10.0.0.0/8"]}`, `{"routes": [null]}`,
		`{"routes": [` + strings.Repeat(`{"to": "10.0.0.0/8", "via": "192.0.2.1"},`, 64) + `{"to": "10.0.0.0/8", "via": "192.0.2.1"}]}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "table": 7}]}`, `{"routes": [{"TO": "10.0.0.0/8", "via": "192.0.2.1"}]}`,
		`{"routes": [{"to": null, "via": "192.0.2.1"}]}`, `{"routes": [{"via": "192.0.2.1"}]}`,
		`{"routes": [{"to": 7, "via": "192.0.2.1"}]}`, `{"routes": [{"to": "10.0.0.0/8", "via": ["192.0.2.1"]}]}`, `{"routes": [{"to": "10.0.0.1/8", "via": "192.0.2.1"}]}`,
		`{"routes": [{"to": "default", "via": "192.0.2.1"}]}`, `{"routes": [{"to": "::ffff:10.0.0.0/104", "via": "192.0.2.1"}]}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1/24"}]}`, `{"routes": [{"to": "::/0", "via": "fe80::1%eth0"}]}`, `{"routes": [{"to": "10.0.0.0/8", "via": "2001:db8::1"}]}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": -1}]}`, `{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": 2147483648}]}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": 1.5}]}`, `{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": "7"}]}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": true}]}`, `{"routes": [{"to": "::/0", "via": "fe80::1"}, {"to": "10.0.0.1/8", "via": "192.0.2.1"}]}`,
		`{"mtu": "9000"}`, `{"routes": [{"to": "::/0", "preferred": "true"}]}`, `{"mac": "3:0:0:0:0:1"}`,
		`{"addresses": [" FD00::5/64"]}`, `{"ipv4Addr": "192.0.2.1 "}`, `{"ipv4Addr": "127.0.0.1/8"}`,
		`{"addresses": ["192.0.2.0/24"]}`, `{"addresses": ["10.1.7.255/21"]}`, `{"addresses": ["FD00::/64"]}`,
		`{"addresses": ["192.0.2.1/0"]}`, `{"addresses": ["fd00::5/64", "FD00:0::5/80"]}`,
		`{"addresses": ["192.0.2.1/24", "fd00::5"]}`, `{"addresses": ["192.0.2.1"], "ipv4Addr": "192.0.2.2"}`,
		`{"routes": [{"to": "10.0.0.0/8", "via": "224.0.0.1"}]}`, `{"routes": [{"to": "::/0", "via": "::1"}]}`,
		`{"routes": [{"to": "fd00::/8"}, {"to": "FD00:0::/8", "metric": 1024}]}`,
		`{"routes": [{"to": "10.0.0.1"}, {"to": "10.0.0.1/32"}]}`,
		`{"addresses": ["192.0.2.10/25"], "routes": [{"to": "10.0.0.0/8", "via": "192.0.2.127"}]}`,
		`{"ipv6Addr": "fd00::5/64", "routes": [{"to": "::/0", "via": "FD00::5"}]}`,
		`{"addresses": ["fd00::5/64"], "routes": [{"to": "FD00::/64"}]}`,
		`{"addresses": ["fd00::5/64"], "mtu": 1279}`, `{"ipv6Addr": "fd00::5/64", "interfaceSysctlIPv6": {"disable_ipv6": 1}}`,
		`{"interfaceSysctlIPv6": {"hop_limit": 256}}`, `{"interfaceSysctlIPv6": {"addr_gen_mode": "2"}}`,
	} {
		config, wrong := drivertypes.ParseDeviceConfig([]byte(parameters))
		if wrong == nil {
			wrong = config.CheckTogether()
		}
		require.Error(t, wrong, parameters)
		for kind, create := range kinds {
			err := create(driver, parameters)
			require.ErrorContains(t, err, withoutCorrection(wrong), "%s %s", kind, parameters)
			require.NoError(t, create("other.example.com", parameters), "not ours: %s %s", kind, parameters)
		}
	}
	for _, parameters := range []string{
		`{}`, `{"vlan": 0}`, `{"vlan": 4094, "podIfName": "net1"}`, `{"podIfName": "0123456789abcde"}`, `{"podIfName": "büro-1_a.b"}`, `{"podIfName": "lo0"}`,
		`{"mac": "02-00-5E-10-00-01", "mtu": 9000}`, `{"mac": "02005e100001"}`, `{"ipv4Addr": "192.0.2.10/24", "ipv6Addr": ""}`,
		`{"interfaceSysctlIPv4": {"arp_ignore": "1", "rp_filter": 2}, "interfaceSysctlIPv6": {"accept_dad": "0"}}`,
		`{"bridgePort": {}}`, `{"bridgePort": {"trunk": [1, "2", "9-4094"], "taggedOnly": true, "hairpin": false}}`,
		`{"bond": {"mode": "balance-xor"}, "mac": "02:00:00:00:00:01"}`, `{"bond": {"mode": "802.3ad"}}`,
		`{"bond": {"mode": "active-backup", "allowSamePF": true}, "rdma": false}`, `{"driver": "vfio-pci", "addresses": ["192.0.2.1/24"]}`,
		`{"network": "storage", "routes": [{"to": "0.0.0.0/0", "preferred": true}]}`,
		`{"network": "storage"}`, `{"network": "` + strings.Repeat("a", 63) + `", "podIfName": "net1"}`,
		`{"driver": "vfio-pci", "vlan": 5, "vhost": true}`, `{"vhost": false}`, `{"rdma": true, "podIfName": "rdma0"}`, `{"keepAddresses": true, "network": "rail"}`, `{"keepAddresses": false, "vlan": 5}`, `{"driver": "vfio-pci", "rdma": false}`,
		`{"network": "storage", "addresses": ["192.0.2.10", "2001:db8::10"]}`, `{"addresses": ["192.0.2.10"]}`, `{"addresses": ["192.0.2.10/24", "192.0.2.11/24", "2001:db8::10/64"]}`,
		`{"vlan": 5, "addresses": ["192.0.2.10/24"], "routes": [{"to": "0.0.0.0/0", "via": "192.0.2.1", "metric": 2147483647}, {"to": "::/0", "via": "fe80::1"}]}`,
		`{"addresses": ["FD00::5/64", "10.1.6.255/21", "192.0.2.0/31"], "ipv6Addr": "fd00:0::5/64", "mac": "2:1:0:0:0:1"}`,
		`{"addresses": ["192.0.2.10/32"], "routes": [{"to": "224.0.0.0/4"}, {"to": "10.0.0.1", "via": "169.254.1.1"}]}`,
		`{"ipv6Addr": "fd00::5/64", "routes": [{"to": "::/0", "via": "FD00::"}, {"to": "::/0", "via": "::", "preferred": true}]}`,
		`{"ipv6Addr": "fd00::5/64", "interfaceSysctlIPv6": {"disable_ipv6": "0", "hop_limit": 255}}`,
	} {
		_, err := drivertypes.ParseDeviceConfig([]byte(parameters))
		require.NoError(t, err, parameters)
		for kind, create := range kinds {
			require.NoError(t, create(driver, parameters), "%s %s", kind, parameters)
		}
	}
	// The agent's message has more detail for these, such as Go's escape for an invisible character.
	for parameters, words := range map[string]string{
		`{"vlan": [5]}`:             "is not a whole number from 0 to 4094",
		`{"podIfName": "a\u0001b"}`: "which an interface name must not",
		`{"podIfName": "a\u200bb"}`: "which an interface name must not",
		`{"podIfName": "a\ufffdb"}`: "which an interface name must not",
	} {
		_, err := drivertypes.ParseDeviceConfig([]byte(parameters))
		require.ErrorContains(t, err, words)
		require.ErrorContains(t, claim(driver, parameters), words)
	}
	require.NoError(t, class(driver, `{"clock": "Steer"}`))
	require.ErrorContains(t, template(driver, `{"clock": "Read"}`), "clock: only a device class may set it")
	t.Run("Verdicts", c.testVerdicts)
	c.testSeveralDevices(t)
	c.testNumberForms(t)
	c.testLargestParameters(t)
	c.testOldParameters(t)
}

// withoutCorrection returns the agent's message without a corrected address. The policy shows a fixed example instead.
func withoutCorrection(err error) string {
	return regexp.MustCompile(`; write \S*[.:].*$`).ReplaceAllString(err.Error(), "")
}

// testSeveralDevices requests static IPs for requests with several devices, which cannot share them.
func (c *cluster) testSeveralDevices(t *testing.T) {
	create := func(requests, names, parameters string) error {
		spec := fmt.Sprintf("{devices: {requests: [%s], config: [{requests: %s, opaque: {driver: %s, parameters: %s}}]}}", requests, names, v2alpha1.DefaultDriverName, parameters)
		_, err := c.objects.Resource(claimResource).Namespace("default").Create(t.Context(), object(t,
			"{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: several, namespace: default}, spec: %s}", spec), metav1.CreateOptions{DryRun: dryRun})
		_, templateErr := c.objects.Resource(templateResource).Namespace("default").Create(t.Context(), object(t,
			"{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: several, namespace: default}, spec: {spec: %s}}", spec), metav1.CreateOptions{DryRun: dryRun})
		require.Equal(t, err == nil, templateErr == nil, "%v, %v", err, templateErr)
		return err
	}
	const one, two, all = "{name: one, exactly: {deviceClassName: net}}", "{name: two, exactly: {deviceClassName: net, count: 2}}",
		"{name: all, exactly: {deviceClassName: net, allocationMode: All}}"
	const addresses, words = `{addresses: [192.0.2.10/24]}`, "addresses: the request is for several devices (count, or allocationMode All), which cannot all have them; make a request for each"
	require.ErrorContains(t, create(two, "[]", addresses), words)
	require.ErrorContains(t, create(one+","+all, "[one, all]", addresses), words)
	require.ErrorContains(t, create(two, "[]", `{mac: "02:00:00:00:00:01"}`), "mac: the request is for several devices")
	require.NoError(t, create(two, "[]", `{bond: {mode: ActiveBackup}, addresses: [192.0.2.10/24]}`))
	require.NoError(t, create(one+","+two+","+all, "[one]", addresses))
	require.NoError(t, create(one+","+two+","+all, "[]", "{vlan: 5}"))
}

// testOldParameters checks that an object whose invalid parameters predate the policy can still be updated.
func (c *cluster) testOldParameters(t *testing.T) {
	bindings := c.AdmissionregistrationV1().ValidatingAdmissionPolicyBindings()
	binding, err := bindings.Get(t.Context(), "cilium-network-driver-parameters", metav1.GetOptions{})
	require.NoError(t, err)
	require.NoError(t, bindings.Delete(t.Context(), binding.Name, metav1.DeleteOptions{}))
	classes := c.objects.Resource(classResource)
	old := object(t, `
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: old, finalizers: [example.com/a]}
spec: {config: [{opaque: {driver: networkdriver.cilium.io, parameters: {vlna: 5}}}]}`)
	require.Eventually(t, func() bool {
		_, err := classes.Create(t.Context(), old, metav1.CreateOptions{})
		return err == nil
	}, testTimeout, 50*time.Millisecond)
	binding.ResourceVersion = ""
	binding.UID = ""
	_, err = bindings.Create(t.Context(), binding, metav1.CreateOptions{})
	require.NoError(t, err)
	patch := func(patch string, dryRun ...string) error {
		_, err := classes.Patch(t.Context(), "old", types.MergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun})
		return err
	}
	waitDenied(t, func() error {
		return patch(`{"spec":{"config":[{"opaque":{"driver":"networkdriver.cilium.io","parameters":{"vlan":5000}}}]}}`, dryRun...)
	}, "vlan: 5000 is not in 0..4094")
	require.NoError(t, patch(`{"metadata":{"labels":{"a":"b"}}}`))
	require.NoError(t, patch(`{"metadata":{"finalizers":null}}`))
}
