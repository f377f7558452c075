// Pages through a query with pgx, and prints a line for each page. `test_paging` describes the arguments.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func describe(row pgx.CollectableRow) (string, error) {
	var id, total int64
	var name string
	err := row.Scan(&id, &name, &total)
	return fmt.Sprintf("%d:%s:%d", id, name, total), err
}

func main() {
	ctx := context.Background()
	connection := must(pgx.Connect(ctx, os.Args[1]))
	query, size := os.Args[2], must(strconv.Atoi(os.Args[3]))
	since := time.Date(2025, time.January, 5, 0, 0, 0, 0, time.UTC)
	for offset := 0; ; offset += size {
		rows := must(connection.Query(ctx, query, []int64{1, 2}, since, 0, size, offset))
		page := must(pgx.CollectRows(rows, describe))
		if len(page) == 0 {
			return
		}
		fmt.Println(strings.Join(page, " "))
	}
}
