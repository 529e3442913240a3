// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
)

// oldestRelease is the oldest release of the driver for which the converter can write.
const oldestRelease = "0.6.0"

// newerField is a field that the converter sets, and that the CRDs of [oldestRelease] lack.
type newerField struct {
	name, release string
	// without is the effect of omitting the field.
	without string
}

var (
	fieldWaitForDrain = newerField{"waitForDrain", "0.7.0", "all nodes begin a change of a PF at once"}
	fieldPublish      = newerField{"publish", "0.7.0", "a node that lacks one of a pod's VFs can stall the scheduler"}
	fieldAllowVFIO    = newerField{"allowVFIO", "0.8.0", "only VFs whose PF is on the node can use vfio-pci"}

	fieldUnmanaged     = newerField{"unmanaged", "0.8.0", "a node's network manager can configure the VFs"}
	fieldAllowSpoofing = newerField{"allowSpoofing", "0.11.0", "nothing changes, because that release filters nothing"}
)

// releaseOfClassCNI is the first release that lets a claim in a restricted pool repeat the parameter cni of its class.
const releaseOfClassCNI = "0.11.0"

func (c *converter) isDriverOlderThan(release string) bool {
	return c.DriverVersion != "" && version.MustParseGeneric(c.DriverVersion).LessThan(version.MustParse(release))
}

func checkRelease(release string) error {
	v, err := version.ParseGeneric(release)
	if release != "" && (err != nil || v.LessThan(version.MustParse(oldestRelease))) {
		return fmt.Errorf("--driver-version: %.64q is not a release from %s on", release, oldestRelease)
	}
	return nil
}

// maySet reports whether the cluster's driver has a field that the output should have. The report says what follows.
func (c *converter) maySet(f newerField) bool {
	switch {
	case c.DriverVersion == "":
		c.general[fmt.Sprintf("The field %s needs release %s of the driver. For an older one, set --driver-version.",
			f.name, f.release)] = true
	case c.isDriverOlderThan(f.release):
		c.general[fmt.Sprintf("The field %s needs release %s of the driver. Without it, %s.",
			f.name, f.release, f.without)] = true
		return false
	}
	return true
}
