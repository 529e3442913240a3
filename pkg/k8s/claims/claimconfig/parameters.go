// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

// parameter connects a claim parameter to its field of [DeviceConfig]. The rules for combinations are in validate.go.
type parameter struct {
	claimparams.Parameter
	index []int
}

// parameters returns all claim parameters, in the order in which they are checked.
var parameters = sync.OnceValue(func() (all []parameter) {
	indexes := map[string][]int{}
	for field := range reflect.TypeFor[DeviceConfig]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		indexes[name] = field.Index
	}
	for p := range claimparams.All() {
		if indexes[p.Name] == nil {
			panic("DeviceConfig has no field for the claim parameter " + p.Name)
		}
		all = append(all, parameter{p, indexes[p.Name]})
	}
	return all
})

func (p parameter) in(c *DeviceConfig) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByIndex(p.index)
}

func (p parameter) isSet(c *DeviceConfig) bool {
	field := p.in(c)
	if kind := field.Kind(); kind == reflect.Slice || kind == reflect.Map {
		return field.Len() > 0
	}
	return !field.IsZero()
}

// ParameterNames returns the names of all claim parameters in alphabetical order.
func ParameterNames() []string {
	var names []string
	for _, p := range parameters() {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return names
}

// Parameters returns the names of the claim parameters that the configuration sets.
func (c DeviceConfig) Parameters() []string {
	var names []string
	for _, p := range parameters() {
		if p.isSet(&c) {
			names = append(names, p.Name)
		}
	}
	return names
}

// Override returns the configuration with the values of the argument other, for every parameter that other sets.
func (c DeviceConfig) Override(other DeviceConfig) DeviceConfig {
	for _, p := range parameters() {
		if p.isSet(&other) {
			p.in(&c).Set(p.in(&other))
		}
	}
	return c
}

// checkLimits refuses a stored number that is outside its parameter's limits.
func (c DeviceConfig) checkLimits() error {
	for _, p := range parameters() {
		if p.Type == claimparams.Integer && p.isSet(&c) {
			if err := p.checkNumber(int(reflect.Indirect(p.in(&c)).Int())); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}
	}
	return nil
}

// CheckAllocateOnly refuses every parameter, because the driver does not configure a device that a CNI plugin
// attaches. The error starts with the parameter's name and says how to get the same effect.
func (c DeviceConfig) CheckAllocateOnly() error {
	for _, p := range parameters() {
		if p.isSet(&c) {
			return fmt.Errorf("%s: the device's pool has the mode AllocateOnly, so a CNI plugin configures the device; instead, %s",
				p.Name, cmp.Or(p.WithCNI, "use a pool in mode Attach"))
		}
	}
	return nil
}

// ParseDeviceConfig decodes and checks opaque parameters. It is strict, because a misspelled vlan would put the pod
// into the wrong network. An unknown field, a wrong type, a bad value or trailing data is an error that names the
// field and what is allowed.
func ParseDeviceConfig(raw []byte) (DeviceConfig, error) {
	fields, err := parseObject(raw, ParameterNames()...)
	if err != nil {
		return DeviceConfig{}, err
	}
	var cfg DeviceConfig
	for _, p := range parameters() {
		if value, ok := fields[p.Name]; ok {
			if err := p.parse(&cfg, value); err != nil {
				return DeviceConfig{}, err
			}
		}
	}
	return cfg, cfg.checkConflicts()
}

// ciliumNetworkParameters are the parameters of Cilium's own driver whose job the parameter network does.
var ciliumNetworkParameters = []string{"ipPool", "ip-pool", "networkConfig"}

// parseObject splits a JSON object into its fields. Unlike encoding/json, it refuses a field that is repeated or
// written in another letter case: with two spellings of vlan, it would be unclear which one applies.
func parseObject(raw []byte, allowed ...string) (map[string]json.RawMessage, error) {
	var object json.RawMessage
	switch err := strictjson.Unmarshal(raw, &object); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return nil, errors.New("data after the end of the parameters object")
	case err != nil:
		return nil, fmt.Errorf("decode parameters: %w", err)
	}
	dec := json.NewDecoder(bytes.NewReader(object))
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return nil, errors.New("parameters must be a JSON object")
	}
	fields := map[string]json.RawMessage{}
	for dec.More() {
		t, err := dec.Token()
		if err != nil {
			return nil, fmt.Errorf("decode parameters: %w", err)
		}
		name, _ := t.(string)
		switch last := len(allowed) - 1; {
		case slices.Contains(ciliumNetworkParameters, name) && slices.Contains(allowed, "network"):
			return nil, fmt.Errorf("%s: is not supported; create a CiliumNetworkDriverNetwork and name it in network", name)
		case !slices.Contains(allowed, name):
			return nil, fmt.Errorf("unknown field %.64q, allowed are %s and %s", name, strings.Join(allowed[:last], ", "), allowed[last])
		case fields[name] != nil:
			return nil, fmt.Errorf("field %q is given twice", name)
		}
		var value json.RawMessage
		if err := dec.Decode(&value); err != nil {
			return nil, fmt.Errorf("decode parameters: %w", err)
		}
		if string(value) == "null" {
			return nil, fmt.Errorf("%s: null is not a value; leave the field out", name)
		}
		fields[name] = value
	}
	return fields, nil
}
