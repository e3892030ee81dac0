/** Follows a connection through what one node makes of the dispatcher's records: its DNS table and its kernel rules. */
import assert from 'node:assert/strict';
import { seededRandom } from '../fakes/seeded-random.ts';
import { recordTypes, resolveName } from '../../../src/dns/resolve.ts';
import { NameTable } from '../../../src/dns/table.ts';
import { completeSet } from '../fixtures/needed-records.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { NftTable } from '../../../src/network/plan/nft.ts';
import { planRules } from '../../../src/network/plan/rule-planner.ts';
import { noAssignments, receive, routingOf } from '../../../src/worker/core/assignments.ts';

const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };

export class NodeView {
  readonly #names = new NameTable();
  readonly #rules: NftTable;

  constructor(store: Store, id: string) {
    const node = store.get('node', id as NodeId) ?? assert.fail(`no node ${id}`);
    const put = completeSet(store, node);
    const received = receive(
      noAssignments(),
      { type: 'complete', sequence: 1, put, remove: [], more: false },
      id,
    );
    assert.ok(received.ok);
    const routing = routingOf(received.value.assignments.tables);
    this.#names.update(routing);
    const { tables } = planRules(routing, { nodeId: id, address: node.status.address, features });
    this.#rules = tables[0] ?? assert.fail('the node has no rules');
  }

  /** The sorted `address:port` pairs that connections of `caller` to a name can reach. */
  call(caller: Task, name: string, protocol: string, port: number): string[] {
    const pairs = this.#lookUp(caller, name).flatMap((address) =>
      this.#rules.sets.get('virtual')?.elements.has(address) === true
        ? this.#follow(this.#rules.sets.get('host')?.elements.get(address) ?? '', protocol, port)
        : `${address}:${port}`,
    );
    return [...new Set(pairs)].sort();
  }

  /** The same for a port that the node publishes. */
  callPublished(protocol: string, port: number): string[] {
    return this.#follow(`goto d_${protocol}_${port}`, protocol, port).sort();
  }

  /** Tries the caller's search list as a resolver does. */
  #lookUp({ spec, networks, serviceAnnotations }: Task, name: string): string[] {
    const { search = [], options = [] } = spec.container.dns ?? {};
    const ndots = Number(/ndots:(\d+)/.exec(options.join())?.[1] ?? 1);
    const searched = search.map((domain) => `${name}.${domain}`);
    const networkIds = networks.map(({ networkId }) => networkId);
    const client = { networkIds, stack: serviceAnnotations.name.split('_')[0] ?? '' };
    const asker = { kind: 'container', networkId: networkIds[0] ?? '', address: '', client } as const;
    for (const one of name.split('.').length > ndots ? [name, ...searched] : [...searched, name]) {
      const found = resolveName(this.#names, asker, { name: one, type: recordTypes.A }, seededRandom(1));
      if (found.kind === 'answer' && found.records.length > 0)
        return found.records.flatMap((record) => ('address' in record ? record.address : []));
    }
    return [];
  }

  /** The destinations of the DNAT statements that a rule leads to. */
  #follow(rule: string, protocol: string, port: number): string[] {
    const [, ownProtocol = protocol, ownPort = port] = /^(\w+) dport (\d+) /.exec(rule) ?? [];
    if (ownProtocol !== protocol || Number(ownPort) !== port) return [];
    const translation = /\bdnat (.*)/.exec(rule)?.[1];
    if (translation !== undefined)
      return Array.from(
        translation.matchAll(/(\d+\.\d+\.\d+\.\d+)(?:(?::| \. )(\d+))?/g),
        ([, address, own = port]) => `${address}:${own}`,
      );
    return [...rule.matchAll(/goto (\w+)/g)].flatMap(([, chain = '']) =>
      (this.#rules.chains.get(chain)?.rules ?? []).flatMap((next) => this.#follow(next, protocol, port)),
    );
  }
}
