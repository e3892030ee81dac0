/** A cgroup that limits the memory of a host's programs and containers together, without swap. */
import { existsSync, globSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readOrEmpty } from '../../../src/system/read-or-empty.ts';
import { Host } from '../../e2e/lib/hosts.ts';

const ROOT = '/sys/fs/cgroup';
const isUnified = existsSync(join(ROOT, 'cgroup.controllers'));

export class MemoryGroup {
  /** For the engine's `cgroup-parent`. */
  readonly containerParent: string;
  readonly #name = `swarmd-small-${process.pid}`;
  readonly #directory: string;
  /** The groups that may have to be removed. */
  readonly #created: string[];

  constructor(limitBytes: number) {
    // With version 1 the group is below the caller's, whose limits still apply. Version 2 allows no such child.
    const own = readFileSync('/proc/self/cgroup', 'utf8').matchAll(/^\d+:(?:name=)?(.*?):(.*)$/gm);
    this.#created = isUnified
      ? [join(ROOT, this.#name)]
      : Array.from(own, ([, kind, path = '']) => join(ROOT, kind || 'unified', path, this.#name));
    this.#directory = this.#created.find((path) => isUnified || path.startsWith(`${ROOT}/memory/`)) as string;
    this.containerParent = isUnified ? `/${this.#name}` : this.#name;
    mkdirSync(join(this.#directory, 'host'), { recursive: true });
    if (isUnified) writeFileSync(join(this.#directory, 'cgroup.subtree_control'), '+memory');
    const settings = isUnified
      ? { 'memory.max': limitBytes, 'memory.swap.max': 0 }
      : { 'memory.limit_in_bytes': limitBytes, 'memory.memsw.limit_in_bytes': limitBytes };
    // A program takes the limit of its own group for the size of the host.
    for (const group of ['', 'host'])
      for (const [file, value] of Object.entries(settings))
        writeFileSync(join(this.#directory, group, file), String(value));
  }

  /** The same host, whose programs start in the group. */
  confine(host: Host): Host {
    const enter = ['sh', '-ec', 'echo $$ >"$0"; exec "$@"', join(this.#directory, 'host/cgroup.procs')];
    return new Host(host, [...enter, ...host.command([])]);
  }

  contains(pid: number | string): boolean {
    const lists = globSync(join(this.#directory, '**/cgroup.procs')).map(readOrEmpty);
    return lists.some((list) => list.split('\n').includes(String(pid)));
  }

  /** Anonymous memory and files in memory, which the kernel cannot reclaim without swap. */
  unreclaimableBytes(): number {
    const stat = readFileSync(join(this.#directory, 'memory.stat'), 'utf8');
    const fields = isUnified ? /^(?:anon|shmem) (\d+)/gm : /^total_(?:rss|shmem) (\d+)/gm;
    return stat.matchAll(fields).reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  }

  /** Its processes must have ended. */
  remove(): void {
    for (const top of this.#created.filter((path) => existsSync(path))) {
      const groups = globSync(join(top, '**/cgroup.procs')).toSorted((a, b) => b.length - a.length);
      for (const file of groups) rmdirSync(join(file, '..'));
    }
  }
}

/** Counts for the whole machine: with version 1, a container's count is removed with the container. */
export function oomKills(): number {
  return Number(/^oom_kill (\d+)/m.exec(readFileSync('/proc/vmstat', 'utf8'))?.[1]);
}
