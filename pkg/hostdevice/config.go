// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

const (
	// subPlugin is the plugin that moves the NIC.
	subPlugin = "host-device"
	// staticIPAM is the IPAM plugin that gives the NIC its addresses in the pod.
	staticIPAM = "static"
	// defaultStateDir is where attachments are recorded.
	defaultStateDir = "/var/lib/cni/amd-host-device"
)

// These are the plugin's own fields. All other fields are passed to the sub-plugin unchanged.
const (
	fieldOffset      = "nexthopNetAddrOffset"
	fieldPrefixLen   = "routeDstPrefixLen"
	fieldAllow       = "allowNodeNetwork"
	fieldStateDir    = "stateDir"
	fieldLogFile     = "logFile"
	fieldLogLevel    = "logLevel"
	fieldAttachments = "cni.dev/valid-attachments"
)

// ownFields are not passed to the sub-plugin.
var ownFields = []string{fieldOffset, fieldPrefixLen, fieldAllow, fieldStateDir, fieldLogFile, fieldLogLevel}

// readFields are the sub-plugin's fields that this plugin also reads. The sub-plugin matches field names
// case-insensitively, so another spelling could make it move a different NIC than the one that this plugin checked.
var readFields = []string{"cniVersion", "name", "type", "device", "hwaddr", "kernelpath", "deviceID", "pciBusID",
	"runtimeConfig", "ipam", "useInterfaceNetwork", "prevResult", fieldAttachments}

// config is the network configuration that the runtime passes.
type config struct {
	cniVersion string
	name       string

	// routes specifies the policy routes to derive, or is nil for none.
	routes *policyroute.Config
	// alone is set if the configuration has only one of the two route fields. It names that field.
	alone string
	// allowNodeNetwork allows moving a NIC that the node itself needs. It is true only if the node configuration allows
	// that too.
	allowNodeNetwork bool
	logFile          string // empty for no log file
	logLevel         slog.Level

	// These fields select the NIC, with the same meaning as in the sub-plugin.
	device     string // interface name on the host
	hwAddr     net.HardwareAddr
	kernelPath string // below /sys/devices
	deviceID   string // PCI address or name on the auxiliary bus
	// deviceField names the field that deviceID came from.
	deviceField string

	ipamType            string // empty if no IPAM plugin is configured
	useInterfaceNetwork bool
	prevResult          json.RawMessage
	validAttachments    []types.GCAttachment
	hasAttachments      bool

	// raw holds all fields as they were passed.
	raw map[string]json.RawMessage
	// invalid lists the invalid fields, which keep their defaults. It is nil if all fields are valid.
	invalid error
}

// parseConfig parses the network configuration. It fails only if the input is not a JSON object. It reports invalid
// fields in [config.invalid], so that an attachment can be released even if its configuration has become invalid.
func parseConfig(stdin []byte, node *nodeConfig) (*config, error) {
	c := &config{}
	if err := json.Unmarshal(stdin, &c.raw); err != nil {
		return nil, errorf(types.ErrDecodingFailure, "read the network configuration: %w", err)
	}
	if c.raw == nil {
		return nil, errorf(types.ErrDecodingFailure, "the network configuration is null")
	}
	f := fields{raw: c.raw}
	c.cniVersion = f.string("cniVersion")
	c.name = f.string("name")
	c.parseOwn(&f, node)
	c.parseSelectors(&f)

	var ipam struct {
		Type string `json:"type"`
	}
	f.decode("ipam", &ipam, "an object whose type is a string")
	c.ipamType = ipam.Type
	f.decode("useInterfaceNetwork", &c.useInterfaceNetwork, "true or false")
	if raw := c.raw["prevResult"]; !isNull(raw) {
		c.prevResult = raw
	}
	if raw, ok := c.raw[fieldAttachments]; ok {
		// Unlike in other fields, null counts as present here: Go encodes an empty list as null if it is nil.
		c.hasAttachments = f.decode(fieldAttachments, &c.validAttachments,
			"a list of objects with containerID and ifname") || isNull(raw)
	}
	if len(f.errs) > 0 {
		c.invalid = errorf(types.ErrInvalidNetworkConfig, "network %q: %w", c.name, errors.Join(f.errs...))
	}
	return c, nil
}

// parseOwn parses the plugin's own fields.
func (c *config) parseOwn(f *fields, node *nodeConfig) {
	for _, name := range slices.Sorted(maps.Keys(c.raw)) {
		for _, known := range slices.Concat(ownFields, readFields) {
			if name != known && strings.EqualFold(name, known) {
				f.fail("%.64q is not a field: spell it %s", name, known)
			}
		}
	}
	var routes policyroute.Config
	hasOffset := f.decode(fieldOffset, &routes.NexthopOffset, "a 64-bit integer")
	hasPrefixLen := f.decode(fieldPrefixLen, &routes.DstPrefixLen, "an integer from 0 to 32")
	if hasPrefixLen && (routes.DstPrefixLen < 0 || routes.DstPrefixLen > 32) {
		hasPrefixLen = false
		f.fail("%s is %d: it must be an integer from 0 to 32", fieldPrefixLen, routes.DstPrefixLen)
	}
	switch {
	case hasOffset && hasPrefixLen:
		c.routes = &routes
	case hasOffset:
		c.alone = fieldOffset
	case hasPrefixLen:
		c.alone = fieldPrefixLen
	}
	f.decode(fieldAllow, &c.allowNodeNetwork, "true or false")
	c.allowNodeNetwork = c.allowNodeNetwork && node.AllowNodeNetwork
	if dir := f.string(fieldStateDir); dir != "" && dir != node.StateDir {
		f.fail("%s is %q, but the node configuration sets the state directory to %s; remove the field, "+
			"or set the directory in %s on each node",
			fieldStateDir, dir, node.StateDir, node.file)
	}
	if file := f.string(fieldLogFile); file != "" {
		if path.Clean(file) != file || !node.allowsLog(file) {
			f.fail("%s is %q, which the node does not allow: it must be a regular file that matches %s; "+
				"to allow other files, set logFiles in %s on each node",
				fieldLogFile, file, strings.Join(node.LogFiles, ", "), node.file)
		} else {
			c.logFile = file
		}
	}
	if level := f.string(fieldLogLevel); level != "" {
		if err := c.logLevel.UnmarshalText([]byte(level)); err != nil {
			f.fail("%s is %.64q: it must be debug, info, warn or error", fieldLogLevel, level)
		}
	}
}

// parseSelectors parses the fields that select the NIC.
func (c *config) parseSelectors(f *fields) {
	c.device = f.string("device")
	if c.device != "" {
		if err := nic.ValidateName(c.device); err != nil {
			f.fail("device: %w", err)
			c.device = ""
		}
	}
	if hwAddr := f.string("hwaddr"); hwAddr != "" {
		var err error
		c.hwAddr, err = net.ParseMAC(hwAddr)
		if err != nil {
			f.fail("hwaddr is %.64q: it must be a hardware address such as 02:00:5e:10:00:01", hwAddr)
		}
	}
	c.kernelPath = f.string("kernelpath")
	if c.kernelPath != "" {
		if !strings.HasPrefix(c.kernelPath, "/sys/devices/") || path.Clean(c.kernelPath) != c.kernelPath {
			f.fail("kernelpath is %.256q: it must be a path below /sys/devices without . and ..", c.kernelPath)
			c.kernelPath = ""
		}
	}
	var runtime struct {
		DeviceID string `json:"deviceID"`
	}
	f.decode("runtimeConfig", &runtime, "an object whose deviceID is a string")
	// The runtime's choice takes precedence, as it does in the sub-plugin.
	for _, from := range []struct{ field, value string }{
		{"runtimeConfig.deviceID", runtime.DeviceID},
		{"deviceID", f.string("deviceID")},
		{"pciBusID", f.string("pciBusID")},
	} {
		switch {
		case from.value == "":
		case !nic.IsDeviceName(from.value):
			f.fail("%s is %.64q: it must be a PCI address such as 0000:03:00.1, or a name on the auxiliary bus",
				from.field, from.value)
		case c.deviceID == "":
			c.deviceID = from.value
			c.deviceField = from.field
		}
	}
}

// hasSelector reports whether the configuration selects a NIC at all.
func (c *config) hasSelector() bool {
	return c.device != "" || c.hwAddr != nil || c.kernelPath != "" || c.deviceID != ""
}

// forSubPlugin returns the configuration for the sub-plugin. It removes this plugin's own fields and sets the NIC's
// name and the IPAM configuration. device is empty for a device without an interface, and a nil ipam keeps the IPAM
// configuration as given. All other fields stay unchanged.
func (c *config) forSubPlugin(device string, ipam *ipamConfig) ([]byte, error) {
	out := maps.Clone(c.raw)
	for _, own := range ownFields {
		delete(out, own)
	}
	set := map[string]any{"type": subPlugin}
	if device != "" {
		// The name makes sure that both plugins use the same NIC.
		set["device"] = device
	} else if c.deviceID != "" {
		set["pciBusID"] = c.deviceID
	}
	if ipam != nil {
		set["ipam"] = ipam
	}
	for name, value := range set {
		raw, err := json.Marshal(value)
		if err != nil {
			return nil, fmt.Errorf("write field %s for %s: %w", name, subPlugin, err)
		}
		out[name] = raw
	}
	return json.Marshal(out)
}

// fields decodes the fields of a JSON object one by one and collects the errors.
type fields struct {
	raw  map[string]json.RawMessage
	errs []error
}

func (f *fields) fail(format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf(format, args...))
}

// decode decodes a field and reports whether it is present and valid. A null value counts as absent.
func (f *fields) decode(name string, into any, allowed string) bool {
	raw := f.raw[name]
	if isNull(raw) {
		return false
	}
	if err := json.Unmarshal(raw, into); err != nil {
		f.fail("%s is %.64s: it must be %s", name, raw, allowed)
		return false
	}
	return true
}

func (f *fields) string(name string) (value string) {
	f.decode(name, &value, "a string")
	return value
}

func isNull(raw json.RawMessage) bool { return len(raw) == 0 || bytes.Equal(raw, []byte("null")) }
