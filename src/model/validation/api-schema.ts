/**
 * Every method of swarmd's own API: what it does, its parameters, what it answers. One table, from which parameters are
 * checked and the API's description is made; the compiler holds it to the types in api.ts.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiMethod, ApiMethods, ApiParams } from '../api.ts';
import { type JsonSchema, schemaOf } from './field-reader.ts';
import { readServiceSpec } from './service-schema.ts';
import { readClusterSpec, readConfigSpec, readNetworkSpec, readNodeSpec, readSecretSpec } from './objects.ts';

type ParameterType = 'string' | 'number' | 'boolean' | 'null' | 'object' | 'array';

export interface ParameterShape {
  readonly about: string;
  /** A value of another type is refused. */
  readonly types: readonly ParameterType[];
  /** What it is when it is not given (`omitted`: it stays out); absent: it must be given. */
  readonly absent?: null | false | 'omitted';
  /** Name of the schema of an object. */
  readonly schema?: SpecName;
}

/** Specs by name, with what they may hold. */
export const specSchemas = {
  ClusterSpec: schemaOf(readClusterSpec),
  ConfigSpec: schemaOf(readConfigSpec),
  NetworkSpec: schemaOf(readNetworkSpec),
  NodeSpec: schemaOf(readNodeSpec),
  SecretSpec: schemaOf(readSecretSpec),
  ServiceSpec: schemaOf(readServiceSpec),
} satisfies Readonly<Record<string, JsonSchema>>;

export type SpecName = keyof typeof specSchemas;

export interface MethodShape<M extends ApiMethod = ApiMethod> {
  readonly about: string;
  readonly parameters: { readonly [P in keyof ApiMethods[M]['params']]-?: ParameterShape };
  /** Kind of the object in the answer, or of those in its list; absent: what `about` says. */
  readonly answers?: SpecName | readonly [SpecName];
}

const ref: ParameterShape = { about: 'Id, start of an id, or name.', types: ['string'] };
const version: ParameterShape = {
  about: 'The `meta.version` that the change is based on; another one refuses it.',
  types: ['number'],
};
const once: ParameterShape = {
  about:
    'A key of your choice, one a change: 16 to 64 characters of 0-9, A-Z, a-z, _ and -. The call made again with it within an hour applies at most once.',
  types: ['string', 'null'],
  absent: null,
};
const registryAuth: ParameterShape = {
  about: 'What nodes pull the image with, as engines take it in X-Registry-Auth.',
  types: ['string'],
  absent: 'omitted',
};
const force: ParameterShape = { about: 'Also where that is dangerous.', types: ['boolean'], absent: false };
const stack: ParameterShape = { about: 'Only those of the stack.', types: ['string', 'null'], absent: null };
const service: ParameterShape = {
  about: 'A service; null: none, or any.',
  types: ['string', 'null'],
  absent: null,
};
const anyNode: ParameterShape = { about: 'A node; null: any.', types: ['string', 'null'], absent: null };
const node: ParameterShape = { about: 'A node.', types: ['string'] };
const container: ParameterShape = { about: "Name or id on the node's engine.", types: ['string'] };
const labels: ParameterShape = { about: 'All labels from now on.', types: ['object'] };
const data: ParameterShape = {
  about: 'The payload as it is, base64; another one is refused.',
  types: ['string', 'null'],
  absent: null,
};
const nodes: ParameterShape = { about: 'Nodes.', types: ['array'] };

const ownChoice = (about: string): ParameterShape => ({
  about: `${about}; null: as the daemon was started with.`,
  types: ['string', 'null'],
  absent: null,
});
const place = {
  listen: ownChoice('host:port where other nodes connect'),
  advertise: ownChoice('host:port, host or interface by which they reach it'),
  dataPath: ownChoice('Address for traffic between tasks'),
  availability: ownChoice('`active`, `pause` or `drain`'),
};

function spec(schema: SpecName): ParameterShape {
  return { about: 'What is wanted.', types: ['object'], schema };
}

/** The methods by name. */
export const methodShapes: { readonly [M in ApiMethod]: MethodShape<M> } = {
  info: { about: 'What the asked daemon is and sees. Answered by managers and workers.', parameters: {} },
  'node.init': {
    about:
      'Makes a cluster with the asked daemon, which is in none, as its first manager. Answers as `info`.',
    parameters: {
      ...place,
      force: {
        about: 'Go on alone with the cluster that the daemon is in: the other managers are lost for good.',
        types: ['boolean'],
        absent: false,
      },
      spec: { ...spec('ClusterSpec'), types: ['object', 'null'], absent: null },
    },
  },
  'node.join': {
    about: 'Lets the asked daemon, which is in no cluster, enter one. Answers as `info`.',
    parameters: {
      ...place,
      token: { about: 'A join token: it says whether as manager or worker.', types: ['string'] },
      remotes: { about: 'Addresses of managers, asked in this order.', types: ['array'] },
    },
  },
  'node.unlock': {
    about: 'Gives a locked manager that was started again the key to its keys. Answers as `info`.',
    parameters: { key: { about: 'The key, `SWMKEY-1-…`.', types: ['string'] } },
  },
  'node.leave': {
    about: 'Lets the asked daemon leave its cluster and stop.',
    parameters: {
      force,
      stay: { about: 'Go on running, in no cluster.', types: ['boolean'], absent: 'omitted' },
    },
  },
  'node.doctor': {
    about: 'Host checks of the asked daemon, and what it reaches of its cluster. Answered by every daemon.',
    parameters: {},
  },
  'cluster.doctor': {
    about: 'Has nodes check their hosts and probe one another, and returns the measurements.',
    parameters: {
      nodes: { about: 'Nodes to examine besides the leader; empty: all, up to a limit.', types: ['array'] },
    },
  },
  'cluster.snapshot': { about: 'A copy of the whole state, secrets included.', parameters: {} },
  'cluster.inspect': { about: 'The cluster and its settings.', parameters: {}, answers: 'ClusterSpec' },
  'cluster.update': {
    about: 'Changes the settings of the cluster; its address pool stays.',
    parameters: { version, spec: spec('ClusterSpec'), once },
    answers: 'ClusterSpec',
  },
  'cluster.tokens': {
    about: 'The join tokens, after making a new one where asked.',
    parameters: {
      rotate: { about: '`worker`, `manager` or null.', types: ['string', 'null'], absent: null },
    },
  },
  'cluster.unlock-key': {
    about:
      'What locked managers are unlocked with, after making another one where asked; null: they are not locked.',
    parameters: { rotate: { about: 'Make another one.', types: ['boolean'], absent: false } },
  },
  'cluster.rotate-root': {
    about: "Replaces the cluster's root certificate, by a new one or the given one.",
    parameters: {
      certificatePem: { about: 'The new root.', types: ['string'], absent: 'omitted' },
      keyPem: { about: 'Its private key.', types: ['string'], absent: 'omitted' },
      once,
    },
    answers: 'ClusterSpec',
  },
  'cluster.certificate': {
    about: 'A certificate for the API over TCP, with its key.',
    parameters: {
      name: { about: 'Whom it is for.', types: ['string'] },
      hosts: {
        about: 'Names and addresses of a daemon; null: for a client.',
        types: ['array', 'null'],
        absent: null,
      },
    },
  },
  'node.list': { about: 'Every node.', parameters: {}, answers: ['NodeSpec'] },
  'node.inspect': { about: 'One node.', parameters: { ref }, answers: 'NodeSpec' },
  'node.update': {
    about: 'Changes labels, role or availability of a node.',
    parameters: { ref, version, spec: spec('NodeSpec'), once },
    answers: 'NodeSpec',
  },
  'node.remove': { about: 'Takes a node out of the cluster.', parameters: { ref, force, once } },
  'node.forecast': {
    about: 'What losing and draining nodes would do. Nothing is changed.',
    parameters: { lose: nodes, drain: nodes },
  },
  'service.create': {
    about: 'Makes a service.',
    parameters: { spec: spec('ServiceSpec'), registryAuth, once },
    answers: 'ServiceSpec',
  },
  'service.list': { about: 'Services.', parameters: { stack }, answers: ['ServiceSpec'] },
  'service.inspect': { about: 'One service.', parameters: { ref }, answers: 'ServiceSpec' },
  'service.update': {
    about: 'Changes a service; its tasks are replaced as its update settings say.',
    parameters: { ref, version, spec: spec('ServiceSpec'), registryAuth, once },
    answers: 'ServiceSpec',
  },
  'service.rollback': {
    about: 'Brings back the spec that the service had before.',
    parameters: { ref, version, once },
    answers: 'ServiceSpec',
  },
  'service.run': {
    about: 'Begins a run of a job now, whatever its schedule says.',
    parameters: {
      ref,
      replace: {
        about: 'Also while the last run goes on, which is ended.',
        types: ['boolean'],
        absent: false,
      },
      once,
    },
    answers: 'ServiceSpec',
  },
  'service.remove': { about: 'Removes a service and its tasks.', parameters: { ref, once } },
  'service.deploy': {
    about: 'Removes, creates and updates services in one change: all of it is made, or nothing.',
    parameters: {
      services: {
        about:
          'Objects with a `spec`, the `specVersion` that the service of this name is known to have (null: it is to be made) and perhaps `registryAuth`.',
        types: ['array'],
      },
      remove: { about: 'Services to remove.', types: ['array'] },
      once,
    },
  },
  'service.autoscaling': {
    about: 'What services need that scale themselves, by id, as the leader found it last.',
    parameters: {},
  },
  'service.explain': {
    about: 'Why the tasks of a service are where they are, and how each node stands to one more.',
    parameters: { ref },
  },
  'service.forecast': {
    about: 'What creating a service, or updating one, would do. Nothing is changed.',
    parameters: { service, spec: spec('ServiceSpec') },
  },
  'task.list': { about: 'Tasks.', parameters: { service, node: anyNode, stack } },
  'task.inspect': { about: 'One task.', parameters: { ref } },
  'task.explain': { about: 'Why a task is where it is, or nowhere.', parameters: { ref } },
  'task.stats': { about: 'What running tasks use.', parameters: { service } },
  'network.create': {
    about: 'Makes a network.',
    parameters: { spec: spec('NetworkSpec'), once },
    answers: 'NetworkSpec',
  },
  'network.list': { about: 'Networks.', parameters: { stack }, answers: ['NetworkSpec'] },
  'network.inspect': { about: 'One network.', parameters: { ref }, answers: 'NetworkSpec' },
  'network.remove': { about: 'Removes a network that nothing uses.', parameters: { ref, once } },
  'network.connect': {
    about: 'Puts a container that is no task on an attachable network.',
    parameters: {
      ref,
      node,
      container,
      address: { about: 'IPv4 address; null: any.', types: ['string', 'null'], absent: null },
      names: {
        about: 'DNS names on the network, beginning with the name of the container.',
        types: ['array'],
        absent: 'omitted',
      },
      nameservers: {
        about: 'The name servers that the container was given.',
        types: ['array'],
        absent: 'omitted',
      },
    },
  },
  'network.disconnect': {
    about: 'Takes a container that is no task off a network.',
    parameters: { ref, node, container },
  },
  'secret.create': {
    about: 'Makes a secret.',
    parameters: { spec: spec('SecretSpec'), once },
    answers: 'SecretSpec',
  },
  'secret.list': { about: 'Secrets, without payloads.', parameters: { stack }, answers: ['SecretSpec'] },
  'secret.inspect': { about: 'One secret, without payload.', parameters: { ref }, answers: 'SecretSpec' },
  'secret.update': {
    about: 'Changes the labels of a secret.',
    parameters: { ref, version, labels, data, once },
    answers: 'SecretSpec',
  },
  'secret.remove': { about: 'Removes a secret that nothing uses.', parameters: { ref, once } },
  'config.create': {
    about: 'Makes a config.',
    parameters: { spec: spec('ConfigSpec'), once },
    answers: 'ConfigSpec',
  },
  'config.list': {
    about: 'Configs.',
    parameters: {
      stack,
      data: { about: 'False: without their payloads.', types: ['boolean'], absent: 'omitted' },
    },
    answers: ['ConfigSpec'],
  },
  'config.inspect': { about: 'One config.', parameters: { ref }, answers: 'ConfigSpec' },
  'config.update': {
    about: 'Changes the labels of a config.',
    parameters: { ref, version, labels, data, once },
    answers: 'ConfigSpec',
  },
  'config.remove': { about: 'Removes a config that nothing uses.', parameters: { ref, once } },
};

/** The parameters of a call from outside. INVALID_ARGUMENT for one that is unknown, missing or of another type. */
export function parseParams<M extends ApiMethod>(name: M, params: unknown): ApiParams<M> {
  if (typeof params !== 'object' || params === null || Array.isArray(params)) {
    throw new SwarmdError('INVALID_ARGUMENT', `the parameters of ${name} are not an object`);
  }
  const shapes: Readonly<Record<string, ParameterShape>> = methodShapes[name].parameters;
  const names = Object.keys(shapes);
  const unknown = Object.keys(params).find((key) => !Object.hasOwn(shapes, key));
  if (unknown !== undefined) {
    const known = names.length === 0 ? 'it takes none' : `it takes ${names.join(', ')}`;
    throw new SwarmdError('INVALID_ARGUMENT', `${name} has no parameter ${unknown}; ${known}`);
  }
  const members = Object.entries(shapes).flatMap(([parameter, { types, absent }]) => {
    const value = (params as Readonly<Record<string, unknown>>)[parameter] ?? absent;
    if (value === 'omitted' && absent === 'omitted') return [];
    if (value === undefined) {
      throw new SwarmdError('INVALID_ARGUMENT', `${name} needs the parameter ${parameter}`);
    }
    const type = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
    if (types.some((known) => known === type)) return [[parameter, value] as const];
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `parameter ${parameter} of ${name} is of type ${type}; give ${types.join(' or ')}`,
    );
  });
  return Object.fromEntries(members) as ApiParams<M>;
}
