/**
 * A node that knows many endpoints, with the product's code for each step that a change of one passes. Its kernel and
 * engine accept everything. The services have ten tasks each, and every tenth publishes a port.
 */
import assert from 'node:assert/strict';
import { ManualClock } from '../fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import {
  applyDiffs,
  diffRouting,
  NO_ROUTING,
  type RoutingDiff,
} from '../../../src/data-plane/routing-diff.ts';
import { NameTable } from '../../../src/dns/table.ts';
import { routerLimits } from '../../../src/ingress/http/limits.ts';
import { Upstreams } from '../../../src/ingress/http/tasks/upstreams.ts';
import { IngressTable } from '../../../src/ingress/table.ts';
import type {
  AssignmentItem,
  EndpointRecord,
  AssignmentMessage,
} from '../../../src/model/session/messages.ts';
import { OverlayNetworks } from '../../../src/network/driver.ts';
import type { CommandRunner } from '../../../src/network/kernel/commands.ts';
import { iprouteView } from '../../../src/network/kernel/iproute/view.ts';
import { noAssignments, receive, routingOf } from '../../../src/worker/core/assignments.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { endpoint, network, service } from '../fixtures/routing.ts';

const REPLICAS = 10;
const TASKS_PER_NODE = 20;
const view = { nodeId: 'node-a', overlay: true };

const addressAt = (prefix: string, index: number): string =>
  `${prefix}.${1 + Math.floor(index / 250)}.${1 + (index % 250)}`;

function recordsOf(count: number): { readonly items: AssignmentItem[]; readonly first: EndpointRecord } {
  const nodes = Math.ceil(count / TASKS_PER_NODE);
  const overlay = (name: string, vni: number, second: number) =>
    network(name, vni, {
      subnet: `10.${second}.0.0/15`,
      gateway: `10.${second}.0.2/15`,
      ingress: name === 'ingress',
      peerList: Array.from({ length: nodes }, (_, node) => [
        addressAt('198.18', node),
        `${addressAt(`10.${second + 1}`, node)}/15`,
      ]),
    });
  const [app, ingress] = [overlay('app', 4097, 16), overlay('ingress', 4096, 18)];
  const services = Array.from({ length: count / REPLICAS }, (_, index) =>
    service(`s${index}`, {
      tcp: index % 10 === 0 ? [[10_000 + index, 80]] : [],
      virtualIps: [{ networkId: app.id, address: `${addressAt('10.17', 30_000 + index)}/15` }],
    }),
  );
  const endpoints = Array.from({ length: count }, (_, index) => {
    const owner = Math.floor(index / REPLICAS);
    const onIngress = owner % 10 === 0 ? [[ingress, addressAt('10.18', index)] as const] : [];
    return endpoint(`s${owner}`, index % REPLICAS, {
      nodeId: `peer-${index % nodes}`,
      nodeAddress: addressAt('198.18', index % nodes),
      on: [[app, addressAt('10.16', index)], ...onIngress],
    });
  });
  const items: AssignmentItem[] = [
    ...[app, ingress].map((value) => ({ kind: 'network', id: value.id, value }) as const),
    ...services.map((value) => ({ kind: 'service', id: value.id, value }) as const),
    ...endpoints.map((value) => ({ kind: 'endpoint', id: value.taskId, value }) as const),
  ];
  return { items, first: endpoints[0] ?? assert.fail() };
}

export class LoadedNode {
  /** What has left the daemon: bytes to the data plane and to `nft`, and other operations of the kernel. */
  readonly sent = { planeBytes: 0, nftBytes: 0, operations: 0 };
  routing: RoutingState = NO_ROUTING;
  readonly #first: EndpointRecord;
  readonly #networks = this.#overlayNetworks();
  readonly #names = new NameTable();
  readonly #ports = new IngressTable(view);
  readonly #upstreams = new Upstreams(view, routerLimits, new ManualClock());
  #assignments = noAssignments();
  #message: Pick<AssignmentMessage, 'type' | 'put' | 'remove'>;
  #told: RoutingState | null = null;
  #served = NO_ROUTING;

  /** Its first message has all records. */
  constructor(endpoints: number) {
    const { items, first } = recordsOf(endpoints);
    this.#first = first;
    this.#message = { type: 'complete', put: items, remove: [] };
  }

  /** The steps of one message, in order. Each message after the first removes or restores a task of a published service. */
  readonly steps: Readonly<Record<string, () => unknown>> = {
    assignments: () => this.#receive(),
    'kernel plan': () => {
      this.#networks.update(this.routing);
      return this.#networks.synced;
    },
    'data-plane message': () => {
      const line = JSON.stringify(diffRouting(this.#told, this.routing));
      this.sent.planeBytes += line.length;
      this.#told = this.routing;
      this.#served = applyDiffs(this.#served, [JSON.parse(line) as RoutingDiff]);
    },
    'name table': () => this.#names.update(this.#served),
    proxy: () => this.#ports.update(this.#served),
    router: () => this.#upstreams.update(this.#served),
  };

  async passMessage(): Promise<void> {
    for (const step of Object.values(this.steps)) await step();
  }

  async close(): Promise<void> {
    await this.#networks.close();
  }

  #receive(): void {
    const sequence = (this.#assignments.sequence ?? 0) + 1;
    const message = { kind: 'assignments', sequence, more: false, ...this.#message } as const;
    const received = receive(this.#assignments, message, view.nodeId);
    assert.ok(received.ok);
    this.#assignments = received.value.assignments;
    this.routing = routingOf(this.#assignments.tables);
    const item = { kind: 'endpoint', id: this.#first.taskId, value: { ...this.#first } } as const;
    const isKnown = this.routing.endpoints.has(item.id);
    this.#message = { type: 'incremental', put: isKnown ? [] : [item], remove: isKnown ? [item] : [] };
  }

  #overlayNetworks(): OverlayNetworks {
    const commands: CommandRunner = async () => ({ exitCode: 0, stdout: '', stderr: '' });
    const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
    const capabilities = { mode: 'overlay', reason: '', features, missing: [], pathMtu: 1_500 } as const;
    const nothing = async (): Promise<void> => {};
    return new OverlayNetworks(
      { nodeId: view.nodeId, address: '192.0.2.1', capabilities },
      {
        engine: {
          create: nothing,
          list: async () => [],
          remove: async () => 'removed',
          connect: async () => 'connected',
          disconnect: nothing,
        },
        commands,
        executor: {
          execute: async (operations) => {
            this.sent.operations += operations.length;
            return [];
          },
        },
        view: iprouteView(commands),
        nft: { apply: async (script) => void (this.sent.nftBytes += script.length), close: nothing },
        wireguard: null,
        clock: new ManualClock(),
        logger: silentLogger,
      },
    );
  }
}
