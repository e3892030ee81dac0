/** Looks at the world, and plays the visitors, whose orders go through the entrance and `web` into the database. */
import { setTimeout as delay } from 'node:timers/promises';
import { EngineError } from '../../../examples/voting/lib/engine-api.ts';
import { execCommand } from '../../e2e/lib/processes.ts';
import type { Machine, Scene } from '../../programs/guides/lib/scene.ts';
import type { Environment, Model } from '../model.ts';
import { type Container, type Observation, parseFacts, type Reports } from '../observation.ts';
import { domainOf } from '../project.ts';
import { alertsOf } from './world.ts';

const ORDER_EVERY_MS = 2_000;
const GET = ['timeout', '10', 'busybox', 'wget', '-Y', 'off', '-qO-'];

interface Inspected {
  readonly State: { Pid: number; StartedAt: string; Running: boolean; Paused: boolean };
  readonly Config: { Image: string; Cmd: string[] | null; Labels: Record<string, string> };
  readonly Mounts: { Destination: string; Source: string; Name?: string }[];
}

/** Leaves out what ends by itself: migrations, scheduled tasks and swarmd's helpers. */
async function inspect({ name, engine }: Machine, id: string): Promise<Container[]> {
  const found = await engine
    .callJson<Inspected>({ method: 'GET', path: `/containers/${id}/json` })
    .catch((error: unknown) => {
      if (error instanceof EngineError && error.status === 404) return null;
      throw error;
    });
  if (!found?.State.Running || !/^witness (web|db|worker)$/.test(found.Config.Cmd?.join(' ') ?? ''))
    return [];
  const { State: state, Config: config, Mounts: mounts } = found;
  const ask = ['nsenter', '-n', '-t', `${state.Pid}`, ...GET, 'http://127.0.0.1:8000/cgi-bin/witness?report'];
  const facts = parseFacts(state.Paused ? '' : (await execCommand(ask)).stdout);
  return [
    {
      id: id.slice(0, 12),
      startedAt: state.StartedAt,
      server: name,
      service: config.Labels['com.docker.swarm.service.name'] ?? '',
      image: config.Image,
      mounts: Object.fromEntries(
        mounts.map((one) => [
          one.Destination.replace('/page.txt', ''),
          { volume: one.Name ?? '', source: one.Source },
        ]),
      ),
      // A report ends with one of these, unless the container ended in the middle.
      facts: 'overlap' in facts || 'logs' in facts ? facts : null,
    },
  ];
}

export class Observer {
  /** The versions of the code that have answered a visitor. */
  readonly served = new Set<number>();
  readonly #scene: Scene;
  readonly #model: Model;
  #lastRow = 0;

  constructor(scene: Scene, model: Model) {
    this.#scene = scene;
    this.#model = model;
  }

  /** Places orders until the signal, also during the acts. */
  async visit(env: Environment, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) await Promise.all([this.order(env), delay(ORDER_EVERY_MS)]);
  }

  async order({ state, release, rows }: Environment): Promise<boolean> {
    if (state !== 'serving') return false;
    const row = ++this.#lastRow;
    const address = `${this.#manager.host.address}:${release.entrance === 'port' ? release.port : 80}`;
    const request = ['--header', `Host: ${domainOf(release)}`, `http://${address}/cgi-bin/witness?${row}`];
    const { code, stored } = parseFacts((await this.#scene.bed.client.exec([...GET, ...request])).stdout);
    if (code) this.served.add(Number(code));
    // A restore replaces the environment's list, so an order that began before its end does not count.
    if (stored === `${row}`) rows.push(row);
    return stored === `${row}`;
  }

  async containers(): Promise<Container[]> {
    const lists = this.#scene.servers
      .filter(({ engine }) => engine.running)
      .map(async (server) => {
        const list = await server.engine.callJson<{ Id: string }[]>({
          method: 'GET',
          path: '/containers/json',
        });
        return await Promise.all(list.map(({ Id: id }) => inspect(server, id)));
      });
    return (await Promise.all(lists)).flat(2);
  }

  async observe(): Promise<Observation> {
    const { environments } = this.#model;
    const stored = await Promise.all(environments.map((env) => this.order(env)));
    const rows = new Map(environments.map((env) => [env, [...env.rows]]));
    return { rows, serving: environments.filter((_, at) => stored[at]), containers: await this.containers() };
  }

  async reports(): Promise<Reports> {
    const [status, ps] = await Promise.all([
      this.#manager.execInNewShell('swarmd status 2>&1'),
      this.#manager.execInNewShell("cd; swarmd ps --format '{{.State}} {{.Service}} {{.Image}}'"),
    ]);
    const lines = ps.stdout.matchAll(/^(?:running|paused) (\S+) (\S+)$/gm);
    return {
      status: { code: status.code, output: status.stdout },
      listed: Array.from(lines, ([, service = '', image = '']) => ({ service, image })),
      alerts: alertsOf(this.#scene),
    };
  }

  get #manager(): Machine {
    return this.#scene.on(this.#model.servers[0]);
  }
}
