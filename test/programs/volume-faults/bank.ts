/**
 * PostgreSQL under pgbench, as its clients see it. Each host that may run it has a client of its own, so a server that is
 * cut off, or a second one, acknowledges commits too. Every commit names its run of pgbench.
 */
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import type { Host } from '../../e2e/lib/hosts.ts';
import { POSTGRES_HOME } from '../../support/needs.ts';
import { PGBENCH_BALANCED } from '../../support/postgres-image.ts';
import { waitFor } from '../../support/wait.ts';

export const IMAGE = 'trial/postgresql:1';
export const PASSWORD = 'correct-horse';
export const RECOVERY = { timeoutMs: 240_000, everyMs: 250 };
const [PSQL, PGBENCH] = [`${POSTGRES_HOME}/bin/psql`, `${POSTGRES_HOME}/bin/pgbench`];

const AUDIT =
  `select json_build_object('isBalanced', (${PGBENCH_BALANCED}), 'commits', json_object_agg(run, count))
  from (select run, count(*) from pgbench_history group by run) runs`.replaceAll('\n', ' ');

export interface Run {
  readonly name: string;
  readonly commits: number;
}

function serverOn({ address }: Host): string {
  return `host=${address} user=postgres password=${PASSWORD} connect_timeout=5 keepalives_idle=2 keepalives_interval=1`;
}

function requireAll(subject: string, audit: string, acknowledged: readonly Run[]): void {
  const { isBalanced, commits } = JSON.parse(/\{.*\}/.exec(audit)?.[0] ?? audit);
  assert.equal(isBalanced, true, `${subject} has wrong balances`);
  const lost = acknowledged.filter((run) => (commits?.[run.name] ?? 0) < run.commits);
  assert.deepEqual(lost, [], `${subject} lacks acknowledged commits`);
}

export class Bank {
  /** The runs that have ended, and had commits acknowledged. */
  readonly runs: Run[] = [];

  async create(host: Host): Promise<void> {
    await waitFor('the tables', () => host.run([PGBENCH, '-i', '-q', serverOn(host)]), RECOVERY);
    const sql = "alter table pgbench_history add run text default current_setting('application_name')";
    await host.run([PSQL, '-Xc', sql, serverOn(host)]);
  }

  async write(host: Host, signal: AbortSignal): Promise<void> {
    for (let n = 1; !signal.aborted; n++) {
      const name = `${host.name}-${n}`;
      const server = `${serverOn(host)} application_name=${name}`;
      const { stdout } = await host.exec([PGBENCH, '-n', '--rate=20', '--transactions=20', server], RECOVERY);
      // It also reports them if the connection breaks.
      const commits = Number(/actually processed: (\d+)/.exec(stdout)?.[1] ?? 0);
      if (commits > 0) this.runs.push({ name, commits });
      else await setTimeout(RECOVERY.everyMs);
    }
  }

  /** Waits for new commits on the host, and checks all. */
  async verify(host: Host): Promise<void> {
    const before = this.runs.length;
    const isWritten = (): boolean => this.runs.slice(before).some(({ name }) => name.startsWith(host.name));
    await waitFor(`commits on ${host.name}`, isWritten, RECOVERY);
    const acknowledged = [...this.runs];
    const audit = await waitFor(
      'the audit',
      () => host.run([PSQL, '-XAtc', AUDIT, serverOn(host)]),
      RECOVERY,
    );
    requireAll('the database', audit, acknowledged);
  }
}

/** Lets PostgreSQL recover a restored volume, and checks it. */
export async function verifyRestored(
  node: EngineNode,
  directory: string,
  acknowledged: readonly Run[],
): Promise<void> {
  const script = 'rm -f /data/pg/postmaster.pid; echo "$0" | postgres --single -F -D /data/pg';
  const options = ['--rm', '--network=none', '--user=postgres', `--volume=${directory}:/data`];
  requireAll(
    'the backup',
    await node.docker('run', ...options, IMAGE, 'sh', '-c', script, AUDIT),
    acknowledged,
  );
}
