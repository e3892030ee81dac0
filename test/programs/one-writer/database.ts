/**
 * A PostgreSQL server as its client and its storage see it, without asking swarmd.
 *
 * All hosts share one kernel. Every server takes a `flock` on one file before it opens its data, and holds it until its
 * last process has exited, so no overlap is too short to be seen.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { programEntries } from '../../../examples/voting/lib/node-image.ts';
import type { Engine } from '../../e2e/lib/engine.ts';
import type { TestBed } from '../../e2e/lib/hosts.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { POSTGRES_HOME } from '../../support/needs.ts';
import { waitFor } from '../../support/wait.ts';

export const PASSWORD = 'correct-horse';
const WRITE_INTERVAL_MS = 100;
const RECOVERY = { timeoutMs: 240_000, everyMs: 250 };
/** Acknowledged writes that show that a server is back. */
const PROGRESS_ROWS = 10;

const START = `exec 9>>/witness/$DATABASE.lock
/usr/bin/flock -n 9 && writer=only || writer=second
[ -e /data/pg/PG_VERSION ] && data=kept || data=empty
echo "$NODE $writer $data $(date +%T)" >>/witness/$DATABASE.starts
exec sh /bin/start-postgres
`;

export function makeWitnessedImage(engine: Engine): Promise<void> {
  return makePostgresImage(engine, 'witnessed/postgresql:1', [
    ...programEntries('/usr/bin/flock', 'usr/bin/flock'),
    { kind: 'text', path: 'bin/start-witnessed', text: START },
  ]);
}

export class Database {
  readonly name: string;
  readonly #bed: TestBed;
  readonly #port: number;
  readonly #acknowledged: number[] = [];
  #connections = 0;

  constructor(bed: TestBed, name: string, port: number) {
    this.#bed = bed;
    this.name = name;
    this.#port = port;
  }

  get service(): string {
    return `trial_${this.name}`;
  }

  /** The host of each start so far. */
  get hosts(): string[] {
    return this.#starts().map((line) => line.slice(0, line.indexOf(' ')));
  }

  get rows(): number {
    return this.#acknowledged.length;
  }

  get moves(): number {
    return this.hosts.filter((host, index, all) => index > 0 && host !== all[index - 1]).length;
  }

  async createTable(): Promise<void> {
    await waitFor(
      this.name,
      () => this.#query('create table if not exists writes (n int primary key)'),
      RECOVERY,
    );
  }

  /** Inserts numbered rows until `signal` aborts. A write that failed may or may not be there, and is not repeated. */
  async write(signal: AbortSignal): Promise<void> {
    for (let n = 1; !signal.aborted; n++) {
      const response = await this.#query(`insert into writes values (${n})`).catch(() => '');
      if (response === 'INSERT 0 1') this.#acknowledged.push(n);
      await setTimeout(WRITE_INTERVAL_MS);
    }
  }

  /** Waits for new writes to succeed, and checks the starts and all rows. */
  async verify(): Promise<void> {
    this.#verifyStarts();
    const goal = this.#acknowledged.length + PROGRESS_ROWS;
    await waitFor(`writes to ${this.name}`, () => this.#acknowledged.length >= goal, RECOVERY).finally(() =>
      this.#verifyStarts(),
    );
    const expected = [...this.#acknowledged];
    const rows = await waitFor(`the rows of ${this.name}`, () => this.#query('table writes'), RECOVERY);
    const found = new Set(rows.split('\n').map(Number));
    const lost = expected.filter((n) => !found.has(n));
    assert.equal(lost.length, 0, `${this.name} lost the acknowledged rows ${lost.join(' ')}`);
  }

  summary(): string {
    return `${this.name}: ${this.rows} rows, ${this.hosts.length} starts, ${this.moves} moves`;
  }

  #starts(): string[] {
    const path = join(this.#bed.directory, 'witness', `${this.name}.starts`);
    return existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];
  }

  #verifyStarts(): void {
    for (const line of this.#starts().slice(1)) {
      assert.match(line, / only /, `${this.name} had a second writer: ${line}`);
      assert.match(line, / kept /, `${this.name} started empty: ${line}`);
    }
  }

  /** Connects through each host in turn. */
  async #query(sql: string): Promise<string> {
    const { hosts, client } = this.#bed;
    const address = hosts[this.#connections++ % hosts.length]?.address;
    const target = `host=${address} port=${this.#port} user=postgres password=${PASSWORD} connect_timeout=2`;
    return (
      await client.run([`${POSTGRES_HOME}/bin/psql`, '-XAt', '-c', sql, target], { timeoutMs: 5_000 })
    ).trim();
  }
}
