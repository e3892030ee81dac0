import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  DRAIN_MAX_MS,
  DRAIN_MIN_MS,
  type LifetimeFacts,
  nextStep,
  UNCLAIMED_MS,
  UNINSTALLED_MS,
} from '../../../src/data-plane/lifetime.ts';

const alone: LifetimeFacts = {
  phase: 'serving',
  inPhaseMs: 10 * DRAIN_MAX_MS,
  socket: 'own',
  hasDaemon: false,
  hasWork: true,
  hasConnections: false,
  isMember: true,
  lock: '',
  uninstalledMs: 0,
};
const retired = { phase: 'retired', socket: 'other' } as const;

const cases: readonly (readonly [string, Partial<LifetimeFacts>, ReturnType<typeof nextStep>])[] = [
  ['without a daemon', {}, 'continue'],
  ['while a locked daemon holds the directory', { lock: '41\n' }, 'continue'],
  ['under a daemon of 0.1.0', { lock: '41 99120\n' }, 'exit'],
  ['with nothing to serve and no daemon', { hasWork: false }, 'exit'],
  ['with nothing to serve but a last connection', { hasWork: false, hasConnections: true }, 'continue'],
  ['with nothing to serve and a daemon', { hasWork: false, hasDaemon: true }, 'continue'],
  ['when the directory is gone', { socket: 'none', hasDaemon: true }, 'exit'],
  ['when the node is no member any more', { isMember: false }, 'exit'],
  ['while the executable is being exchanged', { uninstalledMs: UNINSTALLED_MS - 1 }, 'continue'],
  ['when the executable was removed', { uninstalledMs: UNINSTALLED_MS }, 'exit'],
  ['when another process has the control socket', { socket: 'other', hasDaemon: true }, 'retire'],
  ['just started', { phase: 'new', hasWork: false, inPhaseMs: UNCLAIMED_MS - 1 }, 'continue'],
  ['never claimed', { phase: 'new', inPhaseMs: UNCLAIMED_MS }, 'exit'],
  ['just replaced', { ...retired, inPhaseMs: DRAIN_MIN_MS - 1 }, 'continue'],
  ['replaced and drained', { ...retired, inPhaseMs: DRAIN_MIN_MS }, 'exit'],
  [
    'replaced, with a connection',
    { ...retired, hasConnections: true, inPhaseMs: DRAIN_MAX_MS - 1 },
    'continue',
  ],
  ['replaced long ago, with a connection', { ...retired, hasConnections: true }, 'exit'],
  [
    'replaced, after the node left',
    { ...retired, socket: 'none', hasConnections: true, inPhaseMs: 0 },
    'exit',
  ],
];

for (const [name, facts, step] of cases) {
  test(`a data plane ${name}: ${step}`, () => assert.equal(nextStep({ ...alone, ...facts }), step));
}
