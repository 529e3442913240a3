// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewRefusesMissingDependency(t *testing.T) {
	f := newFixture(t)
	for field := range reflect.TypeFor[Dependencies]().Fields() {
		if field.Name == "AddressSteps" || field.Name == "Rules" || field.Name == "RefusedHandlers" {
			continue
		}
		deps := f.deps
		reflect.ValueOf(&deps).Elem().FieldByIndex(field.Index).SetZero()
		require.PanicsWithValue(t, "executor.Dependencies."+field.Name+" is not set",
			func() { New(f.log, f.db, f.table, deps, f.metrics) })
	}
}
