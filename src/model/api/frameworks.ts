/** The methods of frameworks. */
import { SCHEDULING_LEVEL } from '../../base/feature-level.ts';
import type { Answer, Launch, StreamRef, FrameworkView, RoleView } from '../frameworks/api.ts';
import { about, onLeader } from './contract.ts';

export const frameworkContracts = about('framework', {
  /** Uses offers of one node and role, and declines what is left. A launch that fails comes back as a status. */
  'framework.accept': onLeader<Answer & { readonly launches: readonly Launch[] }, null>(
    'deployer',
    'change',
    { locks: 'none', isDeferred: true },
  ),
  /** Offers that are no longer outstanding are ignored. */
  'framework.decline': onLeader<Answer, null>('deployer', 'change', { locks: 'none', isDeferred: true }),
  /** Stops offers until `framework.revive` or the next subscription. */
  'framework.suppress': onLeader<StreamRef, null>('deployer', 'change', { locks: 'none', isDeferred: true }),
  /** Resumes offers, and clears the filters of earlier answers. */
  'framework.revive': onLeader<StreamRef, null>('deployer', 'change', { locks: 'none', isDeferred: true }),
  /** Stops a task. An unknown name is reported `lost`. */
  'framework.kill': onLeader<StreamRef & { readonly name: string }, null>('deployer', 'change', {
    locks: 'none',
    isDeferred: true,
  }),
  /** Unknown uuids are ignored. */
  'framework.acknowledge': onLeader<StreamRef & { readonly uuids: readonly string[] }, null>(
    'deployer',
    'change',
    { locks: 'none', isDeferred: true },
  ),
  /** Sends the last status of each named task, without a uuid; `lost` for unknown ones. Without names: of all. */
  'framework.reconcile': onLeader<StreamRef & { readonly names?: readonly string[] }, null>(
    'deployer',
    'change',
    { locks: 'none', isDeferred: true },
  ),
  /** Removes the framework and its tasks. */
  'framework.teardown': onLeader<StreamRef, null>('deployer', 'change', { locks: 'none', isDeferred: true }),
  // Only the leader knows the streams and offers.
  'framework.list': onLeader<Record<never, never>, FrameworkView[]>('viewer', 'read'),
  /** `ref` is an id, an id prefix or a name. */
  'framework.inspect': onLeader<{ readonly ref: string }, FrameworkView>('viewer', 'read'),
  /** A teardown from outside, by the owner or an operator. */
  'framework.remove': onLeader<{ readonly ref: string; readonly once?: string }, null>('deployer', 'change', {
    locks: 'shared',
    retriedBy: 'client',
  }),
  /** The roles that are in use or have a weight other than 1. */
  'framework.roles': onLeader<Record<never, never>, RoleView[]>('viewer', 'read'),
  /** Sets a role's weight, which is 1 by default. */
  'framework.set-weight': onLeader<{ readonly role: string; readonly weight: number }, null>(
    'operator',
    'change',
    { locks: 'none', level: [SCHEDULING_LEVEL, 'the weight of a role'] },
  ),
});
