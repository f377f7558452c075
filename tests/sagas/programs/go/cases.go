// `test_clients.py` describes input and output.
package main

import (
	"database/sql"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/dtm-labs/dtm/client/dtmcli"
	"github.com/go-resty/resty/v2"
	_ "github.com/lib/pq"
)

// xaService prepares an insert in PostgreSQL, and finishes it when the coordinator calls.
func xaService(port string) string {
	number, err := strconv.ParseInt(port, 10, 64)
	must(err)
	dtmcli.SetCurrentDBType("postgres")
	dtmcli.SetBarrierTableName("xa_barrier")
	database := dtmcli.DBConf{Driver: "postgres", Host: "127.0.0.1", Port: number, User: "postgres", Password: "none", Db: "postgres", Schema: "public"}
	return serve(func(response http.ResponseWriter, request *http.Request) {
		status, _ := dtmcli.Result2HttpJSON(dtmcli.XaLocalTransaction(request.URL.Query(), database, func(db *sql.DB, xa *dtmcli.Xa) error {
			if request.URL.Path == "/refuse" {
				return dtmcli.ErrFailure
			}
			_, err := db.Exec("INSERT INTO xa_rows VALUES ($1)", xa.Gid)
			return err
		}))
		response.WriteHeader(status)
	})
}

func runCases(base, service, postgresPort string) {
	ok, xaURL := service+"/ok", xaService(postgresPort)
	saga := func(gid string, actions ...string) *dtmcli.Saga {
		saga := dtmcli.NewSaga(base, gid)
		saga.RetryInterval = 1
		for number, action := range actions {
			saga.Add(service+"/"+action, ok, map[string]int{"step": number})
		}
		return saga
	}
	waiting := func(saga *dtmcli.Saga) error {
		saga.WaitResult = true
		return saga.Submit()
	}
	tcc := func(gid string, seconds int64, work dtmcli.TccGlobalFunc) error {
		return dtmcli.TccGlobalTransaction2(base, gid, func(it *dtmcli.Tcc) { it.TimeoutToFail, it.RetryInterval = seconds, 1 }, work)
	}
	tries := func(confirm string, paths ...string) dtmcli.TccGlobalFunc {
		return func(it *dtmcli.Tcc) (response *resty.Response, err error) {
			for number, path := range paths {
				response, err = it.CallBranch([]int{number}, service+"/"+path, service+"/"+confirm, ok)
			}
			return
		}
	}
	xa := func(gid, second string) error {
		return dtmcli.XaGlobalTransaction(base, gid, func(it *dtmcli.Xa) (*resty.Response, error) {
			if response, err := it.CallBranch([]int{1}, xaURL+"/ok"); err != nil {
				return response, err
			}
			return it.CallBranch([]int{2}, xaURL+"/"+second)
		})
	}
	message := func(gid, first string) *dtmcli.Msg {
		message := dtmcli.NewMsg(base, gid).Add(service+"/"+first, 1).Add(ok, 2)
		message.TimeoutToFail, message.RetryInterval = 2, 1
		return message
	}
	cases := map[string]func(gid string) error{
		"saga":         func(gid string) error { return waiting(saga(gid, "ok", "ok?shop=a%20b")) },
		"saga-refused": func(gid string) error { return waiting(saga(gid, "ok", "ok", "refuse", "ok")) },
		"saga-retried": func(gid string) error { return saga(gid, "fail-once", "later").Submit() },
		"sparse-saga-refused": func(gid string) error {
			return waiting(saga(gid).Add("", ok, 1).Add(ok, "", 2).Add(service+"/refuse", service+"/fail-once", 3))
		},
		"saga-with-headers": func(gid string) error {
			it := saga(gid, "ok")
			it.BranchHeaders, it.Payloads[0] = map[string]string{"X-Test": "a b"}, ""
			return waiting(it)
		},
		"saga-timeout": func(gid string) error {
			it := saga(gid, "ok", "fail", "ok")
			it.TimeoutToFail = 2
			return it.Submit()
		},
		"saga-retry-limit": func(gid string) error {
			it := saga(gid, "ok", "fail", "ok")
			it.WithRetryLimit(1)
			return it.Submit()
		},
		"concurrent-saga-refused": func(gid string) error {
			return waiting(saga(gid, "ok", "ok", "refuse", "ok").SetConcurrent().AddBranchOrder(2, []int{0, 1}).AddBranchOrder(3, []int{2}))
		},
		"saga-repeated": func(gid string) error {
			must(waiting(saga(gid, "ok")))
			return waiting(saga(gid, "ok"))
		},
		"tcc":         func(gid string) error { return tcc(gid, 0, tries("fail-once", "ok", "ok")) },
		"tcc-refused": func(gid string) error { return tcc(gid, 0, tries("ok", "ok", "refuse")) },
		"tcc-timeout": func(gid string) error {
			return tcc(gid, 2, func(it *dtmcli.Tcc) (*resty.Response, error) {
				response, err := tries("ok", "ok")(it)
				awaitEnd(base, gid)
				return response, err
			})
		},
		"xa":         func(gid string) error { return xa(gid, "ok") },
		"xa-refused": func(gid string) error { return xa(gid, "refuse") },
		"msg": func(gid string) error {
			return message(gid, "refuse-once").DoAndSubmit(service+"/refuse", func(*dtmcli.BranchBarrier) error { return nil })
		},
		"msg-aborted": func(gid string) error {
			return message(gid, "ok").DoAndSubmit(ok, func(*dtmcli.BranchBarrier) error { return dtmcli.ErrFailure })
		},
		"msg-delayed": func(gid string) error { return message(gid, "ok").SetDelay(1).Submit() },
		"msg-asked":   func(gid string) error { return message(gid, "ok").Prepare(service + "/later") },
		"msg-dropped": func(gid string) error { return message(gid, "ok").Prepare(service + "/refuse") },
	}
	for name, run := range cases {
		gid := dtmcli.MustGenGid(base)
		fmt.Println(name, gid, map[bool]string{true: "ok", false: "error"}[run(gid) == nil])
		// The service for XA ends with this program.
		if name[:2] == "xa" {
			awaitEnd(base, gid)
		}
	}
}

func awaitEnd(base, gid string) {
	var found struct{ Transaction struct{ Status string } }
	for found.Transaction.Status != dtmcli.StatusSucceed && found.Transaction.Status != dtmcli.StatusFailed {
		time.Sleep(50 * time.Millisecond)
		_, err := dtmcli.GetRestyClient().R().SetQueryParam("gid", gid).SetResult(&found).Get(base + "/query")
		must(err)
	}
}
