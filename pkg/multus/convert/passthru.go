// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import "slices"

// pluginPassthru is the plugin of Multus that does nothing. A chain begins with it so that tuning, which needs the
// result of an earlier plugin, can run before the interface exists.
const pluginPassthru = "passthru"

// splitChain returns the tuning that runs before the main plugin, and the plugins from the main one on. It omits a
// leading passthru. A chain without a main plugin is returned as it is.
func splitChain(plugins []*fields) (earlyTuning, rest []*fields) {
	if plugins[0].text("type") != pluginPassthru {
		return nil, plugins
	}
	main := 1 + slices.IndexFunc(plugins[1:], func(f *fields) bool { return f.text("type") != "tuning" })
	if main == 0 {
		return nil, plugins
	}
	return plugins[1:main], plugins[main:]
}

// readEarlyTuning reads a plugin tuning that runs before the interface exists. The interface inherits the sysctls that
// it sets in conf/default.
func (a *attachment) readEarlyTuning(f *fields) {
	f.plugin = "tuning"
	f.ignore("dataDir")
	sysctls := f.child("sysctl")
	for _, key := range sysctls.keys() {
		a.readSysctl(sysctls, key, defaultDirectory)
	}
	for _, key := range f.unreadKeys() {
		f.drop(key, "the interface does not exist yet; move it to a tuning that follows the main plugin")
	}
}
