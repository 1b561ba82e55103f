module shop

go 1.19

require (
	github.com/mattn/go-sqlite3 v1.14.22
	waybill v0.2.0
)

replace waybill => ../
