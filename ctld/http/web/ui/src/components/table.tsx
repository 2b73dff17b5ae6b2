import { ArrowDown, ArrowUp } from "lucide-preact";
import { Fragment, type ComponentChildren } from "preact";

export interface Column<Row> {
  header: string;
  cell(row: Row): ComponentChildren;
  /** Right-aligns numbers, cuts long text off, or lets it wrap. */
  layout?: "numeric" | "truncate" | "wrap";
  /** Makes the column sortable under this name. */
  sortKey?: string;
}

interface TableProps<Row> {
  label: string;
  columns: Column<Row>[];
  rows: Row[];
  rowKey(row: Row): string | number;
  /** A sortKey, with a leading "-" for descending order. The caller sorts the rows. */
  sort?: string;
  onSort?(sort: string): void;
  /** Returns what to show below a row, if anything. */
  below?(row: Row): ComponentChildren;
}

/** A table that scrolls sideways on a narrow screen. */
export function Table<Row>({ label, columns, rows, rowKey, sort, onSort, below }: TableProps<Row>) {
  return (
    <div class="table-scroll" role="region" aria-label={label} tabIndex={0}>
      <table class="table">
        <thead>
          <tr>
            {columns.map((column) => (
              <Header column={column} sort={sort} onSort={onSort} />
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => {
            const details = below?.(row);
            return (
              <Fragment key={rowKey(row)}>
                <tr>
                  {columns.map((column) => (
                    <td class={column.layout}>{column.cell(row)}</td>
                  ))}
                </tr>
                {details && (
                  <tr>
                    <td colSpan={columns.length} style={{ gridColumn: "1 / -1" }}>{details}</td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

function Header<Row>({ column, sort, onSort }: { column: Column<Row> } & Pick<TableProps<Row>, "sort" | "onSort">) {
  const key = column.sortKey;
  const alignment = column.layout === "numeric" ? "numeric" : undefined;
  if (!key || !onSort) {
    return <th scope="col" class={alignment}>{column.header}</th>;
  }
  const order = ({ [key]: "ascending", ["-" + key]: "descending" } as const)[sort ?? ""];
  return (
    <th scope="col" class={alignment} aria-sort={order}>
      <button onClick={() => onSort(order === "descending" ? key : "-" + key)}>
        {column.header}
        {order === "ascending" && <ArrowUp size={12} />}
        {order === "descending" && <ArrowDown size={12} />}
      </button>
    </th>
  );
}
