/** Runs client.ts in the network of the observer's container, and counts its outcomes. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TestProcess } from '../../test/e2e/lib/processes.ts';
import type { Cluster, Machine } from './cluster.ts';
import { containersOn, databaseOf, pidOf } from './workload.ts';

export const REQUEST_KINDS = ['dns', 'vip', 'database'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** Three seconds of requests. A dead address among four is missed once in 5,000 such spans. */
const CLEAN_REQUESTS: Readonly<Record<RequestKind, number>> = { dns: 30, vip: 30, database: 6 };

export class Traffic {
  readonly #client: TestProcess;
  readonly #kinds: readonly RequestKind[];
  #offset = 0;

  private constructor(client: TestProcess, kinds: readonly RequestKind[]) {
    this.#client = client;
    this.#kinds = kinds;
  }

  static async start({ observer }: Cluster, target: Machine): Promise<Traffic> {
    const [container] = await containersOn([observer], 'client');
    if (container === undefined) throw new Error('the client has no container');
    const proc = `/proc/${await pidOf(container)}`;
    const [, nameserver = ''] =
      /^nameserver (\S+)/m.exec(readFileSync(`${proc}/root/etc/resolv.conf`, 'utf8')) ?? [];
    // Swarm mode's virtual IPs need IPVS.
    const hasVip = observer.daemon !== undefined || existsSync('/proc/net/ip_vs');
    const kinds = REQUEST_KINDS.filter((kind) => kind !== 'vip' || hasVip);
    const names = { dns: 'tasks.web', vip: 'web', database: `tasks.${databaseOf(target)}` };
    const client = [process.execPath, join(import.meta.dirname, 'client.ts'), nameserver];
    const argv = [
      'nsenter',
      `--net=${proc}/ns/net`,
      '--',
      ...client,
      ...kinds.map((kind) => `${kind}=${names[kind]}`),
    ];
    return new Traffic(observer.host.spawn(argv, 'traffic'), kinds);
  }

  #outcomes(kind: RequestKind): boolean[] {
    const lines = this.#client.output().slice(this.#offset).split('\n');
    return lines.filter((line) => line.startsWith(`${kind} `)).map((line) => line.endsWith(' ok'));
  }

  /** The kinds whose latest requests did not all succeed. */
  failing(): RequestKind[] {
    return this.#kinds.filter(
      (kind) =>
        this.#outcomes(kind).slice(-CLEAN_REQUESTS[kind]).filter(Boolean).length < CLEAN_REQUESTS[kind],
    );
  }

  /** Forgets the requests so far. */
  reset(): void {
    this.#offset = this.#client.output().length;
  }

  /** `FAILED/SENT`. */
  summary(kind: RequestKind): string {
    const outcomes = this.#outcomes(kind);
    return outcomes.length === 0 ? '-' : `${outcomes.filter((isOk) => !isOk).length}/${outcomes.length}`;
  }

  async stop(): Promise<void> {
    await this.#client.stop();
    rmSync(this.#client.logPath);
  }
}
