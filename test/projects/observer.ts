/** Collects the facts about a project on one side, from its engines and its stand-ins. It never asks swarmd. */
import { resolve } from 'node:path';
import type { Engine } from '../e2e/lib/engine.ts';
import type { TestProcess } from '../e2e/lib/processes.ts';
import type { Facts } from './differences.ts';
import type { ProjectModel, ServiceModel } from './model.ts';
import type { Side } from './sides.ts';
import { STAND_IN } from './stand-ins.ts';

type Labels = Readonly<Record<string, string>>;
type Fact = readonly [name: string, value: string];

interface Container {
  readonly engine: Engine;
  readonly id: string;
  readonly name: string;
  readonly service: ServiceModel;
}

interface EngineEvent {
  readonly Action: string;
  readonly Actor: { readonly Attributes: Labels };
  readonly timeNano: number;
}

/** The event that meets each condition of `depends_on`. */
const EVENTS: Labels = {
  service_started: 'start',
  service_healthy: 'health_status: healthy',
  service_completed_successfully: 'die',
};
/** Each service responds at a port of its own, because some share a network namespace. */
const FIRST_PORT = 21_000;

function pathsOf({ volumes = [], tmpfs = [], secrets = [], configs = [] }: ServiceModel): string[] {
  return [
    ...volumes.map(({ target }) => target),
    ...tmpfs.map((entry) => entry.replace(/:.*/, '')),
    ...secrets.map(({ source, target }) => resolve('/run/secrets', target ?? source)),
    ...configs.map(({ source, target }) => resolve('/', target ?? source)),
  ];
}

function publishedOf({ ports = [] }: ServiceModel): NonNullable<ServiceModel['ports']> {
  return ports.filter(({ protocol, published = '' }) => protocol === 'tcp' && /^\d+$/.test(published));
}

/** With several networks, it is not defined which address a container takes for its own. */
function hasOneAddress({ networks = {} }: ServiceModel): boolean {
  return Object.keys(networks).length === 1;
}

export class Observer {
  /** The hosts on which the project was seen running. */
  readonly hosts = new Set<string>();
  readonly #side: Side;
  readonly #model: ProjectModel;
  readonly #directory: string;
  readonly #streams: readonly TestProcess[];

  constructor(side: Side, project: string, model: ProjectModel) {
    this.#side = side;
    this.#model = model;
    this.#directory = side.directoryOf(project);
    const filters = ['start', 'die', 'health_status'].map((event) => `--filter=event=${event}`);
    const args = ['events', `--since=${new Date().toISOString()}`, '--format={{json .}}', ...filters];
    this.#streams = side.engines.map(({ host, socketPath }) =>
      host.spawn(['docker', '-H', `unix://${socketPath}`, ...args], `events-${project}`),
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.#streams.map((stream) => stream.stop()));
  }

  /** The facts after step number `step`, which began at `sinceMs`. Rejects while a container starts or ends. */
  async observe(step: number, sinceMs: number): Promise<Facts> {
    const containers = (
      await Promise.all(this.#side.engines.map((engine) => this.#runningOn(engine)))
    ).flat();
    await Promise.all(
      containers.map((container) => {
        const ports = [
          this.#portOf(container.name),
          ...publishedOf(container.service).map(({ target }) => target),
        ].map((port) => (hasOneAddress(container.service) ? `own:${port}` : port));
        this.hosts.add(container.engine.host.name);
        return this.#ask(container, '--mark', container.name, String(step), ports.join(' '));
      }),
    );
    const reports = await Promise.all(containers.map((container) => this.#reportOf(container)));
    const counts = Object.keys(this.#model.services).map(
      (name): Fact => [`${name} running`, String(containers.filter((one) => one.name === name).length)],
    );
    const facts = [...counts, ...reports.flat(), ...this.#starts(sinceMs), ...(await this.#volumes())];
    if (containers.length === 0) facts.push(...(await this.#remains()));
    // Replicas that agree give one value.
    return new Map(
      Array.from(
        Map.groupBy(facts, ([name]) => name),
        ([name, all]) => [name, [...new Set(all.map(([, value]) => value))].toSorted().join(' | ')],
      ),
    );
  }

  async #listed<T>(path: string): Promise<T[]> {
    const lists = this.#side.engines.map((engine) => engine.callJson<T[]>({ method: 'GET', path }));
    return (await Promise.all(lists)).flat();
  }

  /** How many hosts have each named volume. */
  async #volumes(): Promise<Fact[]> {
    const lists = await this.#listed<{ Volumes: { Name: string }[] | null }>('/volumes');
    const all = lists.flatMap(({ Volumes }) => Volumes ?? []);
    return Object.entries(this.#model.volumes ?? {}).map(([key, { name }]) => [
      `${key} volumes`,
      String(all.filter(({ Name }) => Name === name).length),
    ]);
  }

  /** What `down` must not leave. */
  async #remains(): Promise<Fact[]> {
    const containers = await this.#listed<{ Labels: Labels }>('/containers/json?all=true');
    const networks = await this.#listed<{ Name: string }>('/networks');
    return [
      ['project containers', String(containers.filter((one) => this.#serviceOf(one.Labels) !== '').length)],
      [
        'project networks',
        String(networks.filter(({ Name }) => Name.includes(`${this.#model.name}_`)).length),
      ],
    ];
  }

  #serviceOf(labels: Labels): string {
    const prefix = `${this.#model.name}_`;
    const name =
      labels['com.docker.swarm.service.name'] ??
      `${labels['com.docker.compose.project']}_${labels['com.docker.compose.service']}`;
    const isOneOff = labels['com.docker.compose.oneoff'] === 'True';
    return name.startsWith(prefix) && !isOneOff ? name.slice(prefix.length) : '';
  }

  #portOf(name: string): number {
    return FIRST_PORT + Object.keys(this.#model.services).indexOf(name);
  }

  async #runningOn(engine: Engine): Promise<Container[]> {
    const all = await engine.callJson<{ Id: string; Labels: Labels }[]>({
      method: 'GET',
      path: '/containers/json',
    });
    return all.flatMap(({ Id: id, Labels: labels }) => {
      const name = this.#serviceOf(labels);
      const service = this.#model.services[name];
      return service === undefined ? [] : [{ engine, id, name, service }];
    });
  }

  async #ask({ engine, id, name, service }: Container, ...args: string[]): Promise<string> {
    const { code, output } = await engine.execInContainer(id, [STAND_IN, ...args, ...pathsOf(service)]);
    if (code !== 0) throw new Error(`${name} on ${engine.host.name} does not report: ${output}`);
    return output.replaceAll(this.#directory, '.');
  }

  /** Every name and fixed address in the project, including those that `caller` must not reach. */
  #peersOf(caller: ServiceModel): string[] {
    return Object.entries(this.#model.services).flatMap(([name, service]) => {
      const links = (caller.links ?? []).map((link) => link.split(':')).filter(([target]) => target === name);
      const attached = Object.values(service.networks ?? {}).flatMap((one) => [
        one?.ipv4_address,
        ...(one?.aliases ?? []),
      ]);
      return [...new Set([name, service.container_name, service.hostname, ...attached, ...links.flat()])]
        .filter((peer) => peer !== undefined)
        .map((peer) => `${peer}:${this.#portOf(name)}`);
    });
  }

  async #reportOf(container: Container): Promise<Fact[]> {
    const { name, service } = container;
    const advertisers = Object.entries(this.#model.services)
      .filter(([, other]) => hasOneAddress(other) && other.ports !== undefined)
      .map(([other]) => `${other}:${this.#portOf(other)}`);
    const report = await this.#ask(
      container,
      '--report',
      this.#peersOf(service).join(' '),
      advertisers.join(' '),
    );
    const facts = [...report.matchAll(/^(.+?)=(.*)$/gm)]
      .filter(([, fact]) => fact !== 'hostname' || service.hostname !== undefined)
      .map(([, fact, value = '']): Fact => [`${name} ${fact}`, value]);
    const [{ host }] = this.#side.engines;
    for (const { published } of publishedOf(service)) {
      for (const [label, address] of Object.entries({ loopback: '127.0.0.1', host: host.address })) {
        const { stdout } = await host.exec([
          'curl',
          '-sm3',
          '--noproxy',
          '*',
          `http://${address}:${published}/`,
        ]);
        facts.push([`${name} port ${label}:${published}`, stdout.trim()]);
      }
    }
    return facts;
  }

  /** How often each service started, and whether it did so before a dependency that started too was ready. */
  #starts(sinceMs: number): Fact[] {
    const events = this.#streams
      .flatMap((stream) => stream.output().split('\n').slice(0, -1))
      .map((line) => JSON.parse(line) as EngineEvent)
      .filter(({ timeNano }) => timeNano / 1e6 >= sinceMs);
    const timesOf = (name: string, action: string | undefined): number[] =>
      events
        .filter(({ Action, Actor }) => Action === action && this.#serviceOf(Actor.Attributes) === name)
        .map(({ timeNano }) => timeNano);
    return Object.entries(this.#model.services).flatMap(([name, service]): Fact[] => {
      const starts = timesOf(name, 'start');
      const overtaken = Object.entries(service.depends_on ?? {}).filter(
        ([other, { condition }]) =>
          timesOf(other, 'start').length > 0 &&
          Math.min(...starts) < Math.min(...timesOf(other, EVENTS[condition])),
      );
      return [
        [`${name} starts`, String(starts.length)],
        [`${name} overtakes`, overtaken.map(([other]) => other).join(' ')],
      ];
    });
  }
}
