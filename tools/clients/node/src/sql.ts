// Makes statements of the shared SQL, and reads their rows.
import type { Row } from "./event";
import { STATEMENTS } from "./sql.generated";

export type Dialect = keyof typeof STATEMENTS;
export type Values = (string | null)[];
export type Name = keyof typeof STATEMENTS.mysql | keyof typeof STATEMENTS.postgres;

/** A statement. Its answer is its rows, or for an INSERT or UPDATE perhaps the number of changed rows. */
export interface Statement {
  sql: string;
  values: Values;
  columns: readonly string[];
  /** The length of the list that the text was made for, or 1. */
  size: number;
}

type Column = keyof Row;
type Template = Pick<Statement, "sql" | "columns">;
const TEMPLATES: Record<Dialect, Partial<Record<string, Template>>> = STATEMENTS;

const COLUMNS = [
  "event_no", "aggregate_type", "aggregate_id", "event_type", "event_version", "event_source", "publish_channel",
  "topic", "routing_key", "event_payload", "event_headers", "trace_id", "remark", "max_retry_count", "next_retry_time",
  "id",
] as const satisfies readonly Column[];

/** A column that has this value in all rows of a list needs no parameters, which are most of what a list costs. */
const USUAL: Partial<Record<Column, string>> = { event_version: "1", publish_channel: "MQ", max_retry_count: "40" };

/** Where the INSERT has a SELECT, one of these columns needs only one parameter if all rows of a list agree. */
const OFTEN_SHARED = new Set<Column>(["aggregate_type", "event_type", "event_source", "publish_channel", "topic"]);
const SELECT_ALL = "SELECT *";

const MAX_TEXTS = 64;
const texts = new Map<string, string>();

/** `size` counts the members of a list. `each` has a parameter in each row, and `once` one for all rows. */
function statement(dialect: Dialect, name: Name, values: Values, size: number, each: Column[], once: Column[]) {
  const { sql: template, columns } = TEMPLATES[dialect][name] as Template;
  const key = `${dialect} ${name} ${size} ${each.join()} ${once.join()}`;
  let sql = texts.get(key);
  if (sql === undefined) {
    const usual = Object.entries(USUAL).filter(([column]) => ![...each, ...once].includes(column as Column));
    const row = [
      ...each.map((column) => TEMPLATES[dialect][`value_${column}`]?.sql ?? "?"),
      ...usual.map(([, value]) => (/^\d+$/.test(value) ? value : `'${value}'`)),
    ];
    const repeated = (text: string) => Array<string>(size).fill(text).join();
    sql = template.replaceAll("{numbers}", repeated("?")).replace("{rows}", repeated(`(${row.join()})`))
      .replace("{names}", () => repeated(STATEMENTS.mysql.value_name.sql))
      .replace("{columns}", [...once, ...each, ...usual.map(([column]) => column)].join(", "))
      .replace(SELECT_ALL, `SELECT ${"?, ".repeat(once.length)}*`);
    let count = 0;
    if (dialect === "postgres") sql = sql.replaceAll("?", () => `$${++count}`);
    if (texts.size === MAX_TEXTS) texts.clear();
    texts.set(key, sql);
  }
  return { sql, values, columns, size };
}

export function fixed(dialect: Dialect, name: Name, values: Values = []): Statement {
  return { ...(TEMPLATES[dialect][name] as Template), values, size: 1 };
}

/** Returns a statement that is asked about the numbers of some events. */
export function aboutNumbers(dialect: Dialect, name: Name, rows: Row[]): Statement {
  const numbers = rows.map((row) => row.event_no);
  const values = name === "find_latest" ? numbers : numbers.concat(numbers);
  return statement(dialect, name, values, rows.length, [], []);
}

/** Returns the statement that locks aggregates on MySQL. */
export function lockNames(names: string[]): Statement {
  return statement("mysql", "lock", names, names.length, [], []);
}

/** Returns the INSERT of one event without an id. On PostgreSQL it first locks any aggregate `toLock`. */
export function insertOne(dialect: Dialect, row: Row, toLock?: string): Statement {
  const values = [
    row.event_no, row.aggregate_type, row.aggregate_id, row.event_type, row.event_version, row.event_source,
    row.publish_channel, row.topic, row.routing_key, row.event_payload, row.event_headers, row.trace_id, row.remark,
    row.max_retry_count, row.next_retry_time,
  ];
  if (dialect !== "mysql") values.push(row.event_no);
  return toLock ? fixed(dialect, "lock_and_insert", [toLock, ...values]) : fixed(dialect, "insert", values);
}

export function insertList(dialect: Dialect, rows: Row[]): Statement {
  const canShare = STATEMENTS[dialect].insert_list.sql.includes(SELECT_ALL);
  const [first] = rows as [Row];
  const each: Column[] = [];
  const once: Column[] = [];
  for (const column of COLUMNS) {
    const value = first[column];
    const isSame = rows.every((row) => row[column] === value);
    if (isSame && value === (USUAL[column] ?? null)) continue;
    (isSame && canShare && OFTEN_SHARED.has(column) ? once : each).push(column);
  }
  const values = once.map((column) => first[column]);
  for (const row of rows) for (const column of each) values.push(row[column]);
  return statement(dialect, "insert_list", values, rows.length, each, once);
}

/** Reads the columns by position, since an ORM may rename them, and removes the mark that build.mjs gives a value. */
export function unmarked({ columns }: Statement, rows: unknown[]): object[] {
  return rows.map((row) => {
    const values: unknown[] = Object.values(row as object);
    const result: Record<string, string | null> = {};
    columns.forEach((column, place) => {
      const value = values[place];
      const text = value instanceof Uint8Array ? Buffer.from(value).toString() : value;
      if (text === null) result[column] = null;
      else if (typeof text === "string" && text.startsWith("=")) result[column] = text.slice(1);
      else throw new TypeError(`the driver or the query function has changed the value of ${column} in a result`);
    });
    return result;
  });
}
