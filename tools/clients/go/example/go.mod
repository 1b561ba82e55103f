module shop

go 1.19

require (
	github.com/mattn/go-sqlite3 v1.14.22
	waybill v0.0.0
)

replace waybill => ../
