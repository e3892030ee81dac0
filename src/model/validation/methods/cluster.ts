/** The API methods of the cluster and its nodes. */
import * as z from 'zod';
import { certificateTerms } from '../identity-schema.ts';
import {
  anyObject,
  array,
  flag,
  force,
  once,
  ref,
  spec,
  string,
  stringOrNull,
  version,
} from './parameters.ts';
import { recoveryParameters } from './backup-target.ts';
import type { MethodShapes } from './shape.ts';
import { at } from './past.ts';

const override = (about: string): z.ZodType<string | null> =>
  stringOrNull(`${about}; null keeps the daemon's setting.`);

const nodeSettings = {
  listen: override('The host:port to listen on for other nodes'),
  advertise: override('The host:port, host or interface at which other nodes reach this one'),
  dataPath: override('Address for traffic between tasks'),
  availability: override('`active`, `pause` or `drain`'),
};

const acmeSecrets = anyObject
  .meta({ description: 'Replaces `bindingKey` or `dnsEnv`, which no method returns.', type: 'object' })
  .optional();

export const clusterShapes = {
  info: { summary: 'Returns the status of this daemon, manager or worker.', parameters: {} },
  'node.init': {
    summary: 'Creates a cluster with this daemon as its first manager. Returns the same as `info`.',
    parameters: {
      ...nodeSettings,
      force: flag('Continue the current cluster alone, because its other managers are permanently lost.'),
      spec: spec('ClusterSpec').nullable().default(null),
    },
  },
  'node.recover': {
    summary:
      'Brings back the cluster at a backup target, with this daemon as its only node. Returns the same as `info`.',
    parameters: { ...nodeSettings, ...recoveryParameters },
  },
  'node.join': {
    summary: 'Joins this daemon to a cluster. Returns the same as `info`.',
    parameters: {
      ...nodeSettings,
      token: string('A join token, which determines the role.'),
      remotes: array('Manager addresses, tried in order.'),
    },
  },
  'node.unlock': {
    summary: 'Unlocks a locked manager after a restart. Returns the same as `info`.',
    parameters: { key: string('The unlock key, `SWMKEY-1-…`.') },
  },
  'node.leave': {
    summary: 'Leaves the cluster and stops this daemon.',
    parameters: { force, stay: z.boolean().describe('Keep running outside any cluster.').optional() },
  },
  'node.doctor': {
    summary: "Checks this daemon's host and its connectivity to the cluster.",
    parameters: {},
  },
  'cluster.doctor': {
    summary: 'Has nodes check their hosts and probe one another, and returns the measurements.',
    parameters: { nodes: array('Nodes to examine besides the leader; empty for all, up to a limit.') },
  },
  'cluster.snapshot': { summary: 'Returns the whole state, including secrets.', parameters: {} },
  'cluster.inspect': { summary: 'Returns the cluster.', parameters: { at }, returns: 'ClusterSpec' },
  'cluster.update': {
    summary: 'Updates the cluster settings. A new address pool applies to new networks.',
    parameters: { version, spec: spec('ClusterSpec'), acmeSecrets, once },
    returns: 'ClusterSpec',
  },
  'cluster.tokens': {
    summary: 'Returns the join tokens, optionally rotating one first.',
    parameters: { rotate: stringOrNull('`worker`, `manager` or null.') },
  },
  'cluster.unlock-key': {
    summary: 'Returns the unlock key, or null if autolock is off.',
    parameters: { rotate: flag('Rotate the key first.') },
  },
  'cluster.rotate-root': {
    summary: "Replaces the cluster's root certificate with a generated or given one.",
    parameters: {
      certificatePem: string('The new root certificate.').optional(),
      keyPem: string('Its private key.').optional(),
      once,
    },
    returns: 'ClusterSpec',
  },
  'cluster.certificate': {
    summary: 'Issues a certificate and key for the API over TCP.',
    parameters: {
      name: string('The subject name.'),
      hosts: array('Names and addresses of a daemon; null for a client.').nullable().default(null),
      ...certificateTerms,
    },
  },
  'node.list': { summary: 'Lists nodes.', parameters: { at }, returns: ['NodeSpec'] },
  'node.inspect': { summary: 'Returns a node.', parameters: { ref, at }, returns: 'NodeSpec' },
  'node.usage': {
    summary: 'Returns the CPU, memory, disk space and inodes in use on the hosts of nodes.',
    parameters: { nodes: array('Names or ids; all nodes if empty.') },
  },
  'node.update': {
    summary: 'Updates the labels, role or availability of a node.',
    parameters: { ref, version, spec: spec('NodeSpec'), once },
    returns: 'NodeSpec',
  },
  'node.remove': { summary: 'Removes a node from the cluster.', parameters: { ref, force, once } },
  'node.readmit': {
    summary: 'Lets a node whose certificate has expired return under its id, within 24 hours.',
    parameters: { ref, once },
    returns: 'NodeSpec',
  },
  'node.forecast': {
    summary: 'Predicts the effect of losing or draining nodes, without changing anything.',
    parameters: { lose: array('Nodes that fail.'), drain: array('Nodes that are drained.') },
  },
} satisfies MethodShapes;
