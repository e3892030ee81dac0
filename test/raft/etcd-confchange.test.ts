/** etcd's configuration change cases: every change's outcome and the progress it leaves. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { changeDirectly, changeJointly, leaveJoint } from '../../src/raft/core/membership.ts';
import { type Replicas, replicasAfterChange } from '../../src/raft/core/replica.ts';
import { type ConfigState, EMPTY_CONFIG } from '../../src/raft/core/types.ts';
import { readDataFiles } from '../support/shared-data.ts';
import { type ScriptCase, parseScript } from './datadriven.ts';
import { describeMembership, describeReplicas, parseSteps } from './describe.ts';

const limits = { maxInflightMessages: 10, maxInflightBytes: 0 };

/** The core's reasons for rejecting a change, in the words that the files expect. */
const etcdReasons: Readonly<Record<string, string>> = {
  'the joint configuration must be left first': "can't apply simple config change in joint config",
  'only one voter can change at a time': 'more than one voter changed without entering joint config',
  'the configuration is already joint': 'config is already joint',
  'an empty configuration cannot become joint': "can't make a zero-voter config joint",
  'there is no joint configuration to leave': "can't leave a non-joint config",
  'at least one voter must remain': 'removed all voters',
};

interface State {
  config: ConfigState;
  replicas: Replicas;
}

/** Applies one case to `state` and returns its output. */
function run(script: ScriptCase, state: State, lastIndex: number): string {
  const steps = parseSteps(script.input);
  const autoLeave = script.args.some((arg) => arg.key === 'autoleave' && arg.values[0] === 'true');
  const commands = {
    simple: () => changeDirectly(state.config, steps),
    'enter-joint': () => changeJointly(state.config, steps, autoLeave),
    'leave-joint': () => leaveJoint(state.config),
  };
  const command = commands[script.command as keyof typeof commands];
  assert.ok(command, `${script.place}: known command`);
  const result = command();
  if (!result.ok) return etcdReasons[result.reason] ?? result.reason;
  state.config = result.value;
  state.replicas = replicasAfterChange(state.replicas, state.config, steps, lastIndex);
  return [describeMembership(state.config), ...describeReplicas(state.replicas, state.config, limits)].join(
    '\n',
  );
}

describe('etcd confchange cases', () => {
  for (const [name, text] of readDataFiles('etcd-raft/confchange', '.txt')) {
    const cases = parseScript(name, text);
    test(name, () => {
      const state: State = { config: EMPTY_CONFIG, replicas: new Map() };
      cases.forEach((script, lastIndex) => {
        assert.equal(run(script, state, lastIndex), script.expected.trimEnd(), script.place);
      });
    });
  }
});
