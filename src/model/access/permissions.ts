/** Who may do what. An operation without a contract is denied. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiMethod } from '../api.ts';
import type { Contract, Traits } from '../api/contract.ts';
import { methodContracts } from '../api/contracts.ts';
import { type Authority, type Caller, includesRole } from './caller.ts';

/** What is not an API method. */
const otherContracts = {
  'service.logs': { subject: 'service', role: 'viewer', effect: 'read' },
  'cluster.watch': { subject: 'cluster', role: 'viewer', effect: 'read' },
  'framework.subscribe': { subject: 'framework', role: 'deployer', effect: 'change' },
  'task.channel': { subject: 'task', role: 'deployer', effect: 'reveal', inDashboard: true },
  /** A `node.update` that promotes or demotes. A manager holds every secret. */
  'node.set-role': { subject: 'node', role: 'admin', effect: 'change' },
  openapi: { subject: 'openapi', role: 'viewer', effect: 'read' },
  metrics: { subject: 'metrics', role: 'viewer', effect: 'read', reach: 'all stacks' },
  /** Reads through Kubernetes' API. The second is that of Secrets, which come with their values. */
  'kubernetes.read': { subject: 'kubernetesObject', role: 'viewer', effect: 'read' },
  'kubernetes.reveal': { subject: 'kubernetesObject', role: 'deployer', effect: 'reveal', audit: 'counted' },
  'docker.events': { subject: 'docker', role: 'viewer', effect: 'read' },

  'engine.registry': { subject: 'engine', role: 'deployer', effect: 'read' },
  'engine.read': { subject: 'engine', role: 'admin', effect: 'read' },
  'engine.change': { subject: 'engine', role: 'admin', effect: 'change' },
  'engine.reveal': { subject: 'engine', role: 'admin', effect: 'reveal' },
} as const satisfies Readonly<Record<string, Contract>>;

export type Operation = ApiMethod | keyof typeof otherContracts;

export const contracts: Readonly<Record<Operation, Contract>> = { ...methodContracts, ...otherContracts };

/** The contract of a name that a client chose; undefined if there is no such operation. */
export function findContract(name: string): Contract | undefined {
  return isOperation(name) ? contracts[name] : undefined;
}

export function operationsWith(trait: keyof Traits): Operation[] {
  return (Object.keys(contracts) as Operation[]).filter((name) => contracts[name][trait] !== undefined);
}

export function isOperation(name: string): name is Operation {
  return Object.hasOwn(contracts, name);
}

export function allowsAnonymous(operation: string): boolean {
  return findContract(operation)?.reach === 'anonymous';
}

/** Whether the role may do the operation. The objects that it names must be in scope too. */
export function isPermitted(
  { role, stacks, via }: Authority & Partial<Pick<Caller, 'via'>>,
  operation: string,
): boolean {
  if (via === 'none') return allowsAnonymous(operation);
  if (!isOperation(operation)) return false;
  const { role: least, reach } = contracts[operation];
  return includesRole(role, least) && (reach !== 'all stacks' || stacks === null);
}

/** A client chooses the names that a denial quotes. */
const QUOTED_LENGTH_MAX = 200;

/** Why the caller may not do the operation; null if it may. `request` is what an engine was to be asked. */
export function denialOf(caller: Caller, operation: string, request?: string): SwarmdError | null {
  if (isPermitted(caller, operation)) return null;
  const action = request === undefined ? `call ${operation}` : `use the node's engine (${request})`;
  const text = `${caller.name} (${caller.role}) may not ${action.slice(0, QUOTED_LENGTH_MAX)}`;
  return new SwarmdError('PERMISSION_DENIED', `${text}: ${needOf(caller, operation)}`);
}

function needOf({ role }: Authority, operation: string): string {
  if (!isOperation(operation)) return 'no role may call it';
  const least = contracts[operation].role;
  return includesRole(role, least) ? 'it needs access to all stacks' : `it needs the role ${least}`;
}

/** Throws PERMISSION_DENIED unless the caller's role may do the operation. */
export function authorize(caller: Caller, operation: string): void {
  const denial = denialOf(caller, operation);
  if (denial !== null) throw denial;
}
