import assert from 'node:assert/strict';
import { test } from 'node:test';
import { iprouteExecutor, toolCommands } from '../../../src/network/kernel/iproute/executor.ts';
import type { RoutingEntry } from '../../../src/network/plan/operations.ts';
import { diffRouting, localRoute, markRule, permanentNeighbour } from '../../../src/network/plan/routes.ts';

const byKey = (...entries: RoutingEntry[]) => new Map(entries.map((entry) => [entry.key, entry]));

test('a neighbour that was replaced in place is not deleted', () => {
  const neighbour = (mac: string) => permanentNeighbour('ip', '10.16.0.3', mac, 'sw4096');
  const [before, after] = [neighbour('02:00:00:00:00:01'), neighbour('02:00:00:00:00:02')];
  assert.deepEqual(diffRouting(byKey(before), byKey(after)), [{ kind: 'add-entry', entry: after }]);
  assert.deepEqual(diffRouting(byKey(before, after), byKey(after)), []);
});

test('an IPv6 policy rule is deleted although the same IPv4 rule stays', () => {
  const [v4, v6] = [markRule('ip', 7, 7), markRule('ip6', 7, 7)];
  assert.deepEqual(diffRouting(byKey(v4, v6), byKey(v4)), [{ kind: 'delete-entry', entry: v6 }]);
});

test('a routing change takes one batch per family, deletions first', () => {
  const operations = diffRouting(
    byKey(localRoute('10.0.0.1')),
    byKey(markRule('ip6', 7, 7), localRoute('10.0.0.2')),
  );
  assert.deepEqual(toolCommands(operations), [
    {
      argv: ['ip', '-4', '-force', '-batch', '-'],
      lines: [
        'route del local 10.0.0.1/32 dev lo proto 93 table local',
        'route replace local 10.0.0.2/32 dev lo proto 93 table local',
      ],
    },
    {
      argv: ['ip', '-6', '-force', '-batch', '-'],
      lines: ['rule add fwmark 0x7 lookup 7 prio 90 protocol 93'],
    },
  ]);
});

test('each error of a batch is a failure with a code, and so is a silent exit', async (t) => {
  const codes = async (stderr: string): Promise<string[]> => {
    const executor = iprouteExecutor(async () => ({ exitCode: 1, stdout: '', stderr }));
    const failures = await executor.execute([{ kind: 'add-entry', entry: localRoute('10.0.0.1') }], t.signal);
    return failures.map(({ code }) => code);
  };
  const errors = [
    'RTNETLINK answers: File exists',
    'Cannot find device "sw9"',
    'Error: Nexthop has invalid gateway.',
  ];
  assert.deepEqual(await codes(errors.join('\nCommand failed -:1\n')), ['EEXIST', 'ENODEV', 'OTHER']);
  assert.deepEqual(await codes(''), ['OTHER']);
});
