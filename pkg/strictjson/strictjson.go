// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package strictjson decodes JSON without silently ignoring any of the input.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// ErrTrailingData means that more than white space follows the JSON value. Callers wrap it with the name of what they
// decode, or replace it with their own message.
var ErrTrailingData = errors.New("data after its end")

// Unmarshal is like [json.Unmarshal], but rejects unknown fields. It returns [ErrTrailingData] for data after the first
// value, and the errors of [json.Decoder] unchanged. As in encoding/json, field names are not case-sensitive.
func Unmarshal(data []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailingData
	}
	return nil
}
