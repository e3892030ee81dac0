/**
 * Docker's validation of service specs, with its order and wording, because clients match on the text. A spec that
 * passes is still checked by swarmd's own, stricter rules.
 */
import { parseConstraint } from '../../../model/placement/constraint.ts';
import { MEMORY_BYTES_MIN, NANO_CPUS_MIN } from '../../../model/defaults.ts';
import { imageReferenceProblem } from '../../../model/image-reference.ts';
import { NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import type {
  EndpointSpec,
  FileReference,
  HealthCheck,
  ResourceAmount,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from '../../../model/spec.ts';
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import { managerError } from '../errors.ts';
import { wholeFile } from './storage.ts';
import { variableTemplateProblem } from '../../../model/task-template.ts';

/** Returns Docker's error message, or null. */
type Check = (spec: ServiceSpec) => string | null;

const DNS_NAME = /^[A-Za-z0-9](?:[A-Za-z0-9_-]*[A-Za-z0-9])?$/;

const checks: readonly Check[] = [
  ({ name }) => nameProblem(name),
  ({ task }) => resourcesProblem(task.resources.limits) ?? resourcesProblem(task.resources.reservations),
  ({ task }) => restartProblem(task),
  ({ task, selector }) => (selector === undefined ? containerProblem(task) : null),
  ({ update }) => updateProblem(update),
  ({ rollback }) => updateProblem(rollback),
  ({ endpoint }) => endpointProblem(endpoint),
  ({ task }) => filesProblem('secret', task.container.secrets),
  ({ task }) => filesProblem('config', task.container.configs),
];

/** Throws the first error that Docker would report for the spec. */
export function checkService(spec: ServiceSpec, hasUpdateConfig: boolean): void {
  for (const constraint of spec.task.placement.constraints) {
    const parsed = parseConstraint(constraint);
    if (!parsed.ok && parsed.reason.kind === 'no-operator') {
      throw managerError('Unknown', 'constraint expected one operator from ==, !=');
    }
  }
  for (const check of checks) {
    const problem = check(spec);
    if (problem !== null) throw managerError('InvalidArgument', problem);
  }
  const isJob = spec.mode.kind === 'replicated-job' || spec.mode.kind === 'global-job';
  if (isJob && hasUpdateConfig) throw managerError('InvalidArgument', 'Jobs may not have an update config');
}

/** For Docker all braces in a variable are a template. Those that the service already has stay as they are. */
export function checkVariableTemplates({ task }: ServiceSpec, stored?: ServiceSpec): void {
  for (const entry of new Set(task.container.env).difference(new Set(stored?.task.container.env))) {
    const [name = ''] = entry.split('=', 1);
    const problem = variableTemplateProblem(entry.slice(name.length + 1));
    if (problem !== null) throw managerError('InvalidArgument', `expanding env failed: ${name}: ${problem}`);
  }
}

/** What is wrong with the name of a service or network, or null. */
export function nameProblem(name: string): string | null {
  if (name === '') return 'meta: name must be provided';
  if (!DNS_NAME.test(name)) return 'name must be valid as a DNS name component';
  return name.length > NAME_LENGTH_MAX ? `name must be ${NAME_LENGTH_MAX} characters or fewer` : null;
}

function resourcesProblem(amount: ResourceAmount = {}): string | null {
  const { nanoCpus = 0, memoryBytes = 0 } = amount;
  if (nanoCpus !== 0 && nanoCpus < NANO_CPUS_MIN) {
    return `invalid cpu value ${goNumber(nanoCpus / 1e9)}: Must be at least 0.001`;
  }
  return memoryBytes !== 0 && memoryBytes < MEMORY_BYTES_MIN
    ? `invalid memory value ${memoryBytes}: Must be at least 4MiB`
    : null;
}

/** Formats a number like Go's `%g`, with a two-digit exponent. */
function goNumber(value: number): string {
  const text = Math.abs(value) < 1e-4 ? value.toExponential() : String(value);
  return text.replace(/e([+-])(\d)$/, 'e$10$2');
}

function restartProblem({ restart }: TaskSpec): string | null {
  if (restart.delayMs < 0) return 'TaskSpec: restart-delay cannot be negative';
  return restart.windowMs < 0 ? 'TaskSpec: restart-window cannot be negative' : null;
}

function containerProblem({ container, runtime }: TaskSpec): string | null {
  if (runtime === 'docker') {
    if (container.image === '') return 'ContainerSpec: image reference must be provided';
    if (imageReferenceProblem(container.image) !== null) {
      return `ContainerSpec: ${JSON.stringify(container.image)} is not a valid repository/tag`;
    }
  }
  const targets = new Set<string>();
  for (const { target } of container.mounts) {
    if (targets.has(target)) return `ContainerSpec: duplicate mount point: ${target}`;
    targets.add(target);
  }
  return healthProblem(container.healthCheck);
}

function healthProblem(check: HealthCheck | undefined): string | null {
  if (check === undefined) return null;
  const durations = [
    ['Interval', check.intervalMs],
    ['Timeout', check.timeoutMs],
    ['StartPeriod', check.startPeriodMs],
    ['StartInterval', check.startIntervalMs],
  ] as const;
  for (const [name, ms = 0] of durations) {
    if (ms !== 0 && ms < 1) return `ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`;
  }
  return (check.retries ?? 0) < 0 ? 'ContainerSpec: Retries in HealthConfig cannot be negative' : null;
}

function updateProblem(config: UpdateConfig): string | null {
  if (config.delayMs < 0) return 'TaskSpec: update-delay cannot be negative';
  if (config.monitorMs < 0) return 'TaskSpec: update-monitor cannot be negative';
  return config.maxFailureRatio < 0 || config.maxFailureRatio > 1
    ? 'TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1'
    : null;
}

function endpointProblem({ mode, ports }: EndpointSpec): string | null {
  if (mode === 'dnsrr' && ports.some((port) => port.publishMode === 'ingress')) {
    return "EndpointSpec: port published with ingress mode can't be used with dnsrr mode";
  }
  const published = ports
    .filter((port) => port.publishedPort !== 0)
    .map((port) => `${port.publishedPort}/${port.protocol}/${port.publishMode}`);
  return new Set(published).size < published.length
    ? 'EndpointSpec: duplicate published ports provided'
    : null;
}

function filesProblem(
  kind: 'secret' | 'config',
  references: readonly FileReference<SecretId | ConfigId>[],
): string | null {
  const targets = new Map<string, string>();
  for (const use of references.filter(({ variable }) => variable !== true)) {
    const [name, file] = [use.name, wholeFile(use)];
    const earlier = targets.get(file.name);
    if (earlier !== undefined) {
      return `${kind} references '${earlier}' and '${name}' have a conflicting target: '${file.name}'`;
    }
    targets.set(file.name, name);
  }
  return null;
}
