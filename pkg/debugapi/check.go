// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package debugapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/cilium/networkdriver/pkg/networkdriver/nodecheck"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

const checkPath = "/networkdriver/check"

// maxCheckRequest limits a request's size in bytes. A valid request is much smaller.
const maxCheckRequest = 4 << 10

// addCheckRoutes adds the routes of "cilium-dbg networkdriver check". slot may be nil.
func addCheckRoutes(mux *http.ServeMux, slot *nodecheck.Slot) {
	handle := func(method string, check func(nodecheck.Agent, *http.Request) (any, error)) {
		mux.HandleFunc(method+" "+checkPath, func(w http.ResponseWriter, r *http.Request) {
			if slot == nil || slot.Agent == nil {
				writeJSON(w, http.StatusNotFound, Error{
					"this program does not run the network driver: run the check in the container of an enabled agent"})
			} else if report, err := check(slot.Agent, r); err != nil {
				writeJSON(w, http.StatusUnprocessableEntity, Error{err.Error()})
			} else {
				writeJSON(w, http.StatusOK, report)
			}
		})
	}
	handle(http.MethodGet, func(a nodecheck.Agent, _ *http.Request) (any, error) { return a.CheckNode(), nil })
	handle(http.MethodPost, func(a nodecheck.Agent, r *http.Request) (any, error) {
		// The server notices that a client has disconnected only after the whole body was read.
		var request nodecheck.DeviceRequest
		body, err := io.ReadAll(io.LimitReader(r.Body, maxCheckRequest))
		if err == nil {
			err = strictjson.Unmarshal(body, &request)
		}
		if err != nil {
			return nil, fmt.Errorf("decode the request: %w", err)
		}
		return a.CheckDevice(r.Context(), request)
	})
}

// CheckNode returns the agent's report on its node.
func (c *Client) CheckNode(ctx context.Context) (nodecheck.Report, error) {
	return decodeReport[nodecheck.Report](c.get(ctx, checkPath, http.StatusOK))
}

// CheckDevice runs the conformance suite on a device. It has no timeout, because the agent limits the check.
func (c *Client) CheckDevice(ctx context.Context, r nodecheck.DeviceRequest) (nodecheck.DeviceReport, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nodecheck.DeviceReport{}, err
	}
	patient := *c
	patient.http.Timeout = 0
	return decodeReport[nodecheck.DeviceReport](
		patient.do(ctx, http.MethodPost, checkPath, bytes.NewReader(body), http.StatusOK))
}

func decodeReport[T any](body []byte, err error) (report T, _ error) {
	if err != nil {
		return report, err
	}
	if err := json.Unmarshal(body, &report); err != nil {
		return report, fmt.Errorf("decode the report: %w", err)
	}
	return report, nil
}
