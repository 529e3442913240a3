// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/strictjson"
)

const (
	maxAnnotationLen = 32 << 10
	maxSelections    = 32
)

// Selection is one element of a pod's networks annotation, with its defaults applied.
type Selection struct {
	// ID is unique in the pod. It is also the default interface name: net1, net2 and so on.
	ID string
	// Network names the NetworkAttachmentDefinition, and so the template that replaces it.
	Network   types.NamespacedName
	Interface string
	IPs       []string
	MAC       string
	// DefaultRoute is true if the network gets the pod's default route. Without Gateways, the route uses the network's
	// own gateways.
	DefaultRoute bool
	Gateways     []netip.Addr
	// UnknownKeys are keys that the specification does not define. Multus ignores them.
	UnknownKeys []string
	// Sysctls are the pod's sysctls of the interface, by their full names. They do not come from the annotation.
	Sysctls map[string]string
	// VM and GuestMAC are the name of the virtual machine that migrates to the pod, and its address on the interface.
	// They do not come from the annotation either.
	VM, GuestMAC string
}

// ParseNetworks parses the short or the JSON form of the networks annotation of a pod in the given namespace. It
// leaves the interface name, the IPs and the MAC address to the validation of claim parameters.
func ParseNetworks(text, namespace string) ([]Selection, error) {
	if len(text) > maxAnnotationLen {
		return nil, fmt.Errorf("it is longer than %d bytes", maxAnnotationLen)
	}
	parse := parseShortForm
	if strings.ContainsAny(text, `[{"`) {
		parse = parseJSONForm
	}
	selections, err := parse(strings.TrimSpace(text))
	if err != nil {
		return nil, err
	}
	if len(selections) > maxSelections {
		return nil, fmt.Errorf("it lists more than %d networks", maxSelections)
	}
	for i := range selections {
		s := &selections[i]
		s.ID = fmt.Sprint("net", i+1)
		s.Interface = cmp.Or(s.Interface, s.ID)
		s.Network.Namespace = cmp.Or(s.Network.Namespace, namespace)
		if err := s.check(selections[:i]); err != nil {
			return nil, fmt.Errorf("element %d: %w", i+1, err)
		}
	}
	return selections, nil
}

func (s Selection) check(earlier []Selection) error {
	if len(validation.IsDNS1123Subdomain(s.Network.Name)) > 0 {
		return fmt.Errorf("%.64q is not the name of a network", s.Network.Name)
	}
	if len(validation.IsDNS1123Label(s.Network.Namespace)) > 0 {
		return fmt.Errorf("%.64q is not the name of a namespace", s.Network.Namespace)
	}
	for _, other := range earlier {
		switch {
		case other.Interface == s.Interface:
			return fmt.Errorf("network %s already has the interface %.64q; choose another name", other.Network,
				s.Interface)
		case other.takesDefaultRoute(netip.Addr.Is4) && s.takesDefaultRoute(netip.Addr.Is4),
			other.takesDefaultRoute(netip.Addr.Is6) && s.takesDefaultRoute(netip.Addr.Is6):
			return fmt.Errorf("network %s already has the default route; keep one default-route", other.Network)
		}
	}
	return nil
}

func (s Selection) takesDefaultRoute(inFamily func(netip.Addr) bool) bool {
	return s.DefaultRoute && (len(s.Gateways) == 0 || slices.ContainsFunc(s.Gateways, inFamily))
}

// parseShortForm parses a comma-separated list of [NAMESPACE/]NAME[@INTERFACE].
func parseShortForm(text string) ([]Selection, error) {
	var selections []Selection
	for item := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(item) == "" {
			continue
		}
		name, ifName, _ := strings.Cut(item, "@")
		selections = append(selections, Selection{Network: splitName(name), Interface: strings.TrimSpace(ifName)})
	}
	return selections, nil
}

func splitName(text string) types.NamespacedName {
	if namespace, name, ok := strings.Cut(text, "/"); ok {
		return types.NamespacedName{Namespace: strings.TrimSpace(namespace), Name: strings.TrimSpace(name)}
	}
	return types.NamespacedName{Name: strings.TrimSpace(text)}
}

// parseJSONForm parses a list of objects, or a single object.
func parseJSONForm(text string) ([]Selection, error) {
	var before, after string
	if strings.HasPrefix(text, "{") {
		before = "["
		after = "]"
	}
	var elements []map[string]json.RawMessage
	if err := json.Unmarshal([]byte(before+text+after), &elements); err != nil {
		return nil, fmt.Errorf(`it is not a JSON list such as [{"name": "storage"}]: %w`,
			strictjson.WithPosition(err, before, text))
	}
	selections := make([]Selection, len(elements))
	for i, element := range elements {
		// The order makes "name" precede "namespace".
		for _, key := range slices.Sorted(maps.Keys(element)) {
			if err := selections[i].set(key, element[key]); err != nil {
				return nil, fmt.Errorf("element %d: %.64s: %w", i+1, key, err)
			}
		}
	}
	return selections, nil
}

// set applies one key of the JSON form. Like Multus, it ignores the case of keys.
func (s *Selection) set(key string, value json.RawMessage) error {
	if string(value) == "null" {
		return nil
	}
	switch strings.ToLower(key) {
	case "name":
		name, err := decodeString(value)
		named := splitName(name)
		s.Network.Name = named.Name
		return errors.Join(err, s.setNamespace(named.Namespace))
	case "namespace":
		namespace, err := decodeString(value)
		return errors.Join(err, s.setNamespace(namespace))
	case "interface", "interfacerequest":
		name, err := decodeString(value)
		s.Interface = cmp.Or(s.Interface, name)
		return err
	case "mac":
		var err error
		s.MAC, err = decodeString(value)
		return err
	case "ips":
		var err error
		s.IPs, err = decodeStrings(value)
		return err
	case "default-route":
		return s.setGateways(value)
	case "cni-args":
		return s.setArguments(value)
	case "portmappings", "bandwidth", "infiniband-guid", "deviceid", "ipam-claim-reference":
		if !slices.Contains([]string{`""`, "[]", "{}"}, strings.Join(strings.Fields(string(value)), "")) {
			return errors.New("the network driver does not support this key; remove it")
		}
	default:
		s.UnknownKeys = append(s.UnknownKeys, key)
	}
	return nil
}

// setArguments refuses the CNI arguments that a supported plugin reads. The others have no effect.
func (s *Selection) setArguments(value json.RawMessage) error {
	var arguments map[string]json.RawMessage
	if json.Unmarshal(value, &arguments) != nil && string(value) != `""` && string(value) != "[]" {
		return errors.New("must be an object")
	}
	for _, key := range slices.Sorted(maps.Keys(arguments)) {
		switch strings.ToLower(key) {
		case "ips", "mac":
			return fmt.Errorf("move %s out of cni-args, next to name", key)
		case "mtu", "promisc", "allmulti", "txqlen", "sysctl", "guid", "poolnames", "pooltype", "allocatedefaultgateway":
			return fmt.Errorf("the network driver does not support %s here; set it in the network", key)
		}
		s.UnknownKeys = append(s.UnknownKeys, "cni-args."+key)
	}
	return nil
}

func (s *Selection) setNamespace(namespace string) error {
	if namespace != "" && s.Network.Namespace != "" && namespace != s.Network.Namespace {
		return errors.New("the element names two namespaces; remove one")
	}
	s.Network.Namespace = cmp.Or(namespace, s.Network.Namespace)
	return nil
}

func (s *Selection) setGateways(value json.RawMessage) error {
	texts, err := decodeStrings(value)
	if err != nil {
		return err
	}
	s.DefaultRoute = true
	for _, text := range texts {
		gateway, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("%.64q is not an IP address", text)
		}
		if !slices.Contains(s.Gateways, gateway) {
			s.Gateways = append(s.Gateways, gateway)
		}
	}
	return nil
}

func decodeString(value json.RawMessage) (text string, err error) {
	if json.Unmarshal(value, &text) != nil {
		return "", errors.New("must be a string")
	}
	return strings.TrimSpace(text), nil
}

// decodeStrings accepts a list of strings, and the comma-separated string of early Multus versions.
func decodeStrings(value json.RawMessage) ([]string, error) {
	var list []string
	if text, err := decodeString(value); err == nil {
		list = strings.Split(text, ",")
	} else if json.Unmarshal(value, &list) != nil {
		return nil, errors.New("must be a list of strings")
	}
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return slices.DeleteFunc(list, func(text string) bool { return text == "" }), nil
}
