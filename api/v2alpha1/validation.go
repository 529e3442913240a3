// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

// Limits from the CRD schema.
const (
	maxRegistrationSeconds  = 3600
	maxRegistrationAttempts = 100000
	maxDummyCount           = 1024
	maxParents              = 16
	maxLinks                = 256
	defaultLinks            = 32
	maxPools                = 32
	maxTotalIfNames         = 512
	maxDomainLength         = 63
	maxIfNameLength         = 15
	maxAltNameLength        = 127
	maxPFNameLength         = 255
	maxPFAddrLength         = 127
	maxPCIAddrLength        = 20
	maxPCIIDLength          = 6
	maxDriverLength         = 64
	maxAttributes           = 8
	maxAttributeLength      = 64
	maxSelectorLabels       = 64
	maxSelectorExpressions  = 16
	maxSelectorValues       = 1024
	maxLabelKeyLength       = 317
	maxLabelValueLength     = 63

	// maxSlicePoolLength is the Kubernetes limit for a pool name in a ResourceSlice, where the driver uses
	// <node>/<pool>.
	maxSlicePoolLength = 253
)

// These messages match those of the CEL rules in the CRD schema.
const (
	parentMessage   = "an interface cannot be both a macvlan parent and an ipvlan parent"
	poolNameMessage = "the node's name and the pool's name, joined by a slash, must be at most 253 characters"
	ifNamesMessage  = "an ifNames value names one device and may be in the filter of one pool only"
	publishMessage  = "must not be PFs in the mode AllocateOnly, because Multus finds the VF in the ResourceSlice"
	totalMessage    = "the ifNames of all pools together may have at most 512 values"

	attributeNameMessage     = "an attribute's name must be an identifier of at most 32 letters, digits and '_' that does not begin with a digit, with or without a DNS subdomain of at most 63 characters and '/' before it"
	attributeReservedMessage = "the driver's own attributes (pool, deviceManager, ifName, kernelIfName, mtu, mac, pfName, vfID, vendor, deviceID, driver, linkSpeed, iommuGroup, rdma, rdmaDevice, virtual, vlan, podMTU) and those of kubernetes.io, k8s.io and cni.cncf.io are reserved"
	attributeDomainMessage   = "an attribute name must not be prefixed with the driver's name"

	labelKeyLengthMessage = "a label key must have 1 to 317 characters"
	valuesNeededMessage   = "must have at least one value for the operators In and NotIn"
	valuesRefusedMessage  = "must be left out for the operators Exists and DoesNotExist"
)

// format is a rule for a string.
type format struct {
	maxLength int
	pattern   *regexp.Regexp
	refuse    []string
	message   string
	// canonical, if set, maps all spellings of a valid value to one.
	canonical func(string) string
}

var (
	domainFormat = format{
		maxLength: maxDomainLength,
		pattern:   regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`),
		message:   "must be a DNS subdomain: lower case letters, digits, '-' and '.', each part beginning and ending with a letter or digit",
	}

	// ifNameFormat accepts the same names as the kernel's dev_valid_name, restricted to printable ASCII.
	ifNameFormat = format{
		maxLength: maxIfNameLength,
		pattern:   regexp.MustCompile(`^[!-.0-9;-~]+$`),
		refuse:    []string{".", ".."},
		message:   "must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'",
	}
	// altNameFormat also accepts alternative names, and pfNameFormat leaves room for a list of VFs.
	altNameFormat = format{
		maxLength: maxAltNameLength, pattern: ifNameFormat.pattern, refuse: ifNameFormat.refuse,
		message: "must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'",
	}
	pfNameFormat = format{
		maxLength: maxPFNameLength, pattern: ifNameFormat.pattern, refuse: ifNameFormat.refuse,
		message: altNameFormat.message,
	}
	pciAddrFormat = format{
		maxLength: maxPCIAddrLength,
		pattern:   regexp.MustCompile(`(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$`),
		message:   "must be a PCI address, [domain:]bus:device.function in hexadecimal, for example 0000:03:00.1 or 03:00.1",
		canonical: canonicalBy(devicematch.ParsePCIAddress),
	}
	pfAddrFormat = format{
		maxLength: maxPFAddrLength,
		pattern:   regexp.MustCompile(`(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7](#[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*)?$`),
		message:   "must be a PCI address with an optional list of VFs, for example 0000:03:00.0 or 03:00.0#0,2-7",
		canonical: canonicalBy(devicematch.ParsePCIAddress),
	}
	pciIDFormat = format{
		maxLength: maxPCIIDLength,
		pattern:   regexp.MustCompile(`(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$`),
		message:   "must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086",
		canonical: canonicalBy(devicematch.ParsePCIID),
	}
	driverFormat = format{
		maxLength: maxDriverLength,
		pattern:   regexp.MustCompile(`^[A-Za-z0-9._-]+$`),
		message:   "must be the name of a kernel driver: letters, digits, '.', '_' and '-'",
	}
	labelKeyFormat = format{
		maxLength: maxLabelKeyLength,
		pattern:   regexp.MustCompile(`^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`),
		message:   "must be a label key: a name of at most 63 letters, digits, '-', '_' and '.', beginning and ending with a letter or digit, with or without a DNS subdomain and '/' before it",
	}
	labelValueFormat = format{
		maxLength: maxLabelValueLength,
		pattern:   regexp.MustCompile(`^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$`),
		message:   "must be a label value: empty, or letters, digits, '-', '_' and '.', beginning and ending with a letter or digit",
	}
)

// These patterns match valid attribute names and reserved attribute names.
var (
	attributeName     = regexp.MustCompile(`^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z_][A-Za-z0-9_]{0,31}$`)
	attributeReserved = regexp.MustCompile(`^(pool|deviceManager|ifName|kernelIfName|mtu|mac|pfName|vfID|vendor|deviceID|driver|linkSpeed|iommuGroup|rdma|rdmaDevice|virtual|vlan|podMTU|(.*[.])?(kubernetes[.]io|k8s[.]io|cni[.]cncf[.]io)/.*)$`)
)

// selectorOperators are the operators that a node selector may have.
var selectorOperators = []metav1.LabelSelectorOperator{
	metav1.LabelSelectorOpIn, metav1.LabelSelectorOpNotIn, metav1.LabelSelectorOpExists, metav1.LabelSelectorOpDoesNotExist,
}

// Allowed values of a pool's enum fields.
var (
	modes           = []string{ModeAttach, ModeAllocateOnly}
	publications    = []string{PublishVFs, PublishPFs}
	claimParameters = []string{ClaimsAny, ClaimsNetworkOnly, ClaimsNone}
	podCapabilities = []string{CapabilitiesNone, CapabilitiesNetRaw, CapabilitiesNetAdmin}
	faultEffects    = []string{FaultEffectNoSchedule, FaultEffectNoExecute}
)

// deviceManagers are the managers that a filter may name.
var deviceManagers = []string{"sr-iov", "dummy", "netdev", "macvlan", "ipvlan", "bridge", "ipoib"}

// Allowed modes of subinterfaces. The first of each list is the default.
var (
	macvlanModes = []string{"bridge", "private", "vepa"}
	ipvlanModes  = []string{"L2", "L3"}
)

// Validate returns an error that names every invalid field of the node config and its allowed values, or nil.
func (c *CiliumNetworkDriverNodeConfig) Validate() error {
	spec := field.NewPath("spec")
	errs := c.Spec.ValidateFields(spec)
	for i, pool := range c.Spec.Pools {
		if len(c.Name)+1+len(pool.PoolName) > maxSlicePoolLength {
			errs = append(errs, field.Invalid(spec.Child("pools").Index(i).Child("name"), pool.PoolName, poolNameMessage))
		}
	}
	return errs.ToAggregate()
}

// Validate returns an error that names every invalid field of the cluster config and its allowed values, or nil.
func (c *CiliumNetworkDriverClusterConfig) Validate() error {
	spec := field.NewPath("spec")
	var errs field.ErrorList
	if c.Spec.NodeSelector != nil {
		errs = c.Spec.NodeSelector.validate(spec.Child("nodeSelector"))
	}
	errs = append(errs, c.Spec.Spec.ValidateFields(spec.Child("spec"))...)
	return errs.ToAggregate()
}

func (s *LabelSelector) validate(path *field.Path) field.ErrorList {
	matchLabels := path.Child("matchLabels")
	errs := validateLength(matchLabels, len(s.MatchLabels), maxSelectorLabels)
	for _, key := range slices.Sorted(maps.Keys(s.MatchLabels)) {
		if len(key) == 0 || len(key) > maxLabelKeyLength {
			errs = append(errs, field.Invalid(matchLabels, key, labelKeyLengthMessage))
		} else {
			errs = append(errs, labelKeyFormat.validate(matchLabels, key)...)
		}
		errs = append(errs, labelValueFormat.validate(matchLabels.Key(key), string(s.MatchLabels[key]))...)
	}
	expressions := path.Child("matchExpressions")
	errs = append(errs, validateLength(expressions, len(s.MatchExpressions), maxSelectorExpressions)...)
	for i, requirement := range s.MatchExpressions {
		errs = append(errs, requirement.validate(expressions.Index(i))...)
	}
	return errs
}

func (r *LabelSelectorRequirement) validate(path *field.Path) field.ErrorList {
	errs := labelKeyFormat.validate(path.Child("key"), r.Key)
	values := path.Child("values")
	switch r.Operator {
	case metav1.LabelSelectorOpIn, metav1.LabelSelectorOpNotIn:
		if len(r.Values) == 0 {
			errs = append(errs, field.Invalid(values, r.Values, valuesNeededMessage))
		}
	case metav1.LabelSelectorOpExists, metav1.LabelSelectorOpDoesNotExist:
		if len(r.Values) > 0 {
			errs = append(errs, field.Invalid(values, r.Values, valuesRefusedMessage))
		}
	default:
		errs = append(errs, field.NotSupported(path.Child("operator"), r.Operator, selectorOperators))
	}
	errs = append(errs, validateLength(values, len(r.Values), maxSelectorValues)...)
	for i, value := range r.Values {
		errs = append(errs, labelValueFormat.validate(values.Index(i), string(value))...)
	}
	return errs
}

// Validate applies the rules of the CRD schema to a spec that the API server did not validate, or validated with an
// older schema. Call Default first.
func (s *CiliumNetworkDriverNodeConfigSpec) Validate() error {
	return s.ValidateFields(field.NewPath("spec")).ToAggregate()
}

// ValidateFields is like Validate for a spec at the given path. It returns one error for each invalid field.
func (s *CiliumNetworkDriverNodeConfigSpec) ValidateFields(path *field.Path) field.ErrorList {
	errs := domainFormat.validate(path.Child("driverName"), s.DriverName)
	errs = append(errs, validateRange(path.Child("draRegistrationRetryInterval"), s.DraRegistrationRetryInterval, 1, maxRegistrationSeconds)...)
	errs = append(errs, validateRange(path.Child("draRegistrationTimeout"), s.DraRegistrationTimeout, 1, maxRegistrationSeconds)...)
	errs = append(errs, validateRange(path.Child("draRegistrationMaxAttempts"), s.DraRegistrationMaxAttempts, 1, maxRegistrationAttempts)...)
	if managers := s.DeviceManagerConfigs; managers != nil {
		errs = append(errs, managers.validate(path.Child("deviceManagerConfigs"))...)
	}
	for i, pool := range s.Pools {
		for name := range pool.Attributes {
			if strings.HasPrefix(name, s.DriverName+"/") {
				errs = append(errs, field.Invalid(path.Child("pools").Index(i).Child("attributes"), name, attributeDomainMessage))
			}
		}
	}
	return append(errs, validatePools(path.Child("pools"), s.Pools)...)
}

func (m *CiliumNetworkDriverDeviceManagerConfig) validate(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if m.Dummy != nil {
		errs = append(errs, validateRange(path.Child("dummy", "count"), m.Dummy.Count, 0, maxDummyCount)...)
	}
	parents := map[string]bool{}
	if m.Macvlan != nil {
		errs = append(errs, m.Macvlan.validate(path.Child("macvlan"), parents)...)
	}
	if m.IPoIB != nil {
		errs = append(errs, m.IPoIB.validate(path.Child("ipoib"))...)
	}
	if m.IPvlan != nil {
		parentsPath := path.Child("ipvlan", "parents")
		errs = append(errs, validateLength(parentsPath, len(m.IPvlan.Parents), maxParents)...)
		seen := map[string]bool{}
		for i, p := range m.IPvlan.Parents {
			if parents[p.IfName] {
				errs = append(errs, field.Invalid(path, p.IfName, parentMessage))
			}
			errs = append(errs, validateParent(parentsPath.Index(i), p.IfName, p.Mode, p.Links, ipvlanModes, seen)...)
		}
	}
	if m.Bridge != nil {
		errs = append(errs, m.Bridge.validate(path.Child("bridge"))...)
	}
	if m.SRIOV != nil {
		errs = append(errs, m.SRIOV.validate(path.Child("sriov"))...)
	}
	return errs
}

func validateParent(path *field.Path, ifName, mode string, links int32, modes []string, seen map[string]bool) field.ErrorList {
	errs := ifNameFormat.validate(path.Child("ifName"), ifName)
	if seen[ifName] {
		errs = append(errs, field.Duplicate(path.Child("ifName"), ifName))
	}
	seen[ifName] = true
	if modes != nil && !slices.Contains(modes, mode) {
		errs = append(errs, field.NotSupported(path.Child("mode"), mode, modes))
	}
	return append(errs, validateRange(path.Child("links"), cmp.Or(links, defaultLinks), 1, maxLinks)...)
}

func validatePools(path *field.Path, pools []CiliumNetworkDriverDevicePoolConfig) field.ErrorList {
	errs := validateLength(path, len(pools), maxPools)
	seen := map[string]bool{}
	owner := map[string]int{} // Maps each ifNames value to the first pool that lists it.
	total := 0
	for i, pool := range pools {
		name := path.Index(i).Child("name")
		if seen[pool.PoolName] {
			errs = append(errs, field.Duplicate(name, pool.PoolName))
		}
		seen[pool.PoolName] = true
		errs = append(errs, domainFormat.validate(name, pool.PoolName)...)
		if !slices.Contains(modes, pool.Mode) {
			errs = append(errs, field.NotSupported(path.Index(i).Child("mode"), pool.Mode, modes))
		}
		switch publish := path.Index(i).Child("publish"); {
		case pool.Publish != "" && !slices.Contains(publications, pool.Publish):
			errs = append(errs, field.NotSupported(publish, pool.Publish, publications))
		case pool.Publish == PublishPFs && pool.Mode == ModeAllocateOnly:
			errs = append(errs, field.Invalid(publish, pool.Publish, publishMessage))
		}
		if !slices.Contains(claimParameters, pool.Claims) {
			errs = append(errs, field.NotSupported(path.Index(i).Child("claims"), pool.Claims, claimParameters))
		}
		if pool.PodCapabilities != "" && !slices.Contains(podCapabilities, pool.PodCapabilities) {
			errs = append(errs, field.NotSupported(path.Index(i).Child("podCapabilities"), pool.PodCapabilities, podCapabilities))
		}
		if !slices.Contains(faultEffects, pool.FaultEffect) {
			errs = append(errs, field.NotSupported(path.Index(i).Child("faultEffect"), pool.FaultEffect, faultEffects))
		}
		errs = append(errs, validateAttributes(path.Index(i).Child("attributes"), pool.Attributes)...)

		if pool.Filter == nil {
			continue
		}
		filter := path.Index(i).Child("filter")
		errs = append(errs, pool.Filter.validate(filter)...)
		total += len(pool.Filter.IfNames)
		for j, ifName := range pool.Filter.IfNames {
			first, taken := owner[ifName]
			if !taken {
				owner[ifName] = i
			} else if first != i {
				errs = append(errs, field.Invalid(filter.Child("ifNames").Index(j), ifName, fmt.Sprintf("%s: pool %q has it too", ifNamesMessage, pools[first].PoolName)))
			}
		}
	}
	if total > maxTotalIfNames {
		errs = append(errs, field.Invalid(path, total, totalMessage))
	}
	return errs
}

func validateAttributes(path *field.Path, attributes map[string]PoolAttribute) field.ErrorList {
	errs := validateLength(path, len(attributes), maxAttributes)
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !attributeName.MatchString(name) || strings.Index(name, "/") > maxDomainLength {
			errs = append(errs, field.Invalid(path, name, attributeNameMessage))
		}
		if attributeReserved.MatchString(name) {
			errs = append(errs, field.Invalid(path, name, attributeReservedMessage))
		}
		if utf8.RuneCountInString(string(attributes[name])) > maxAttributeLength {
			errs = append(errs, field.TooLong(path.Key(name), attributes[name], maxAttributeLength))
		}
	}
	return errs
}

func (f *CiliumNetworkDriverDeviceFilter) validate(path *field.Path) field.ErrorList {
	errs := validateSet(path.Child("deviceManagers"), f.DeviceManagers, 8, func(path *field.Path, value string) field.ErrorList {
		for _, manager := range deviceManagers {
			if value == manager {
				return nil
			}
		}
		return field.ErrorList{field.NotSupported(path, value, deviceManagers)}
	})
	return slices.Concat(errs,
		altNameFormat.validateSet(path.Child("ifNames"), f.IfNames, 64),
		pfNameFormat.validateSet(path.Child("pfNames"), f.PfNames, 64),
		pfAddrFormat.validateSet(path.Child("pfPciAddrs"), f.PfPciAddrs, 64),
		pciIDFormat.validateSet(path.Child("pfDeviceIDs"), f.PfDeviceIDs, 64),
		altNameFormat.validateSet(path.Child("parentIfNames"), f.ParentIfNames, 64),
		validateHardware(path, f.PciAddrs, f.VendorIDs, f.DeviceIDs, f.Drivers))
}

// validateHardware validates the lists that pool filters and PF selectors have in common.
func validateHardware(path *field.Path, pciAddrs, vendorIDs, deviceIDs, drivers []string) field.ErrorList {
	return slices.Concat(
		pciAddrFormat.validateSet(path.Child("pciAddrs"), pciAddrs, 256),
		pciIDFormat.validateSet(path.Child("vendorIDs"), vendorIDs, 64),
		pciIDFormat.validateSet(path.Child("deviceIDs"), deviceIDs, 64),
		driverFormat.validateSet(path.Child("drivers"), drivers, 64))
}

// canonicalBy returns a function that rewrites each value that parse accepts in its canonical spelling.
func canonicalBy[T fmt.Stringer](parse func(string) (T, bool)) func(string) string {
	return func(text string) string {
		if value, ok := parse(text); ok {
			return value.String()
		}
		return text
	}
}

// validateSet also refuses two spellings of one value, which the schema cannot recognize.
func (f format) validateSet(path *field.Path, values []string, maxItems int) field.ErrorList {
	errs := validateSet(path, values, maxItems, f.validate)
	if f.canonical == nil {
		return errs
	}
	spellings := map[string]string{}
	for i, value := range values {
		key := f.canonical(value)
		if other, seen := spellings[key]; seen && other != value {
			errs = append(errs, field.Invalid(path.Index(i), value, fmt.Sprintf("is the same as %q; remove one", other)))
		}
		spellings[key] = value
	}
	return errs
}

func (f format) validate(path *field.Path, value string) field.ErrorList {
	if utf8.RuneCountInString(value) > f.maxLength {
		return field.ErrorList{field.TooLong(path, value, f.maxLength)}
	}
	valid := f.pattern.MatchString(value)
	for _, refused := range f.refuse {
		valid = valid && value != refused
	}
	if valid {
		return nil
	}
	return field.ErrorList{field.Invalid(path, value, f.message)}
}

func validateRange(path *field.Path, value, lowest, highest int32) field.ErrorList {
	if lowest <= value && value <= highest {
		return nil
	}
	return field.ErrorList{field.Invalid(path, value, fmt.Sprintf("must be %d to %d", lowest, highest))}
}

func validateLength(path *field.Path, length, highest int) field.ErrorList {
	if length <= highest {
		return nil
	}
	return field.ErrorList{field.TooMany(path, length, highest)}
}

func validateSet(path *field.Path, values []string, maxItems int, validate func(*field.Path, string) field.ErrorList) field.ErrorList {
	errs := validateLength(path, len(values), maxItems)
	seen := map[string]bool{}
	for i, value := range values {
		if seen[value] {
			errs = append(errs, field.Duplicate(path.Index(i), value))
		}
		seen[value] = true
		errs = append(errs, validate(path.Index(i), value)...)
	}
	return errs
}
