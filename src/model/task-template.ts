/**
 * Expands templates such as `{{.Task.Slot}}` in environment variables, host names, mounts, secrets and configs.
 *
 * Invariant: a template that passes validation expands for every task. The exception is a payload that refers to a
 * missing secret or config, or a template that repeats large data, which is detected only when the task is created.
 */
import { nearestName } from '../base/nearest-name.ts';
import { ok, refuse, type Result } from '../base/result.ts';
import { parseTemplate } from '../base/template-parse.ts';
import { runTemplate, STEP_COST, type TemplateFunction } from '../base/template.ts';
import type { Task } from './objects.ts';
import type { Labels, PortProtocol } from './spec.ts';
import { taskOrdinal } from './workload/identity.ts';
import { placeOf } from './slots/slot.ts';

/** The data available to templates, with Docker's field names. */
export interface TaskTemplateData {
  readonly Service: { readonly ID: string; readonly Name: string; readonly Labels: Labels };
  readonly Node: {
    readonly ID: string;
    readonly Hostname: string;
    readonly Platform: { readonly OS: string; readonly Architecture: string };
  };
  readonly Task: {
    readonly ID: string;
    readonly Name: string;
    readonly Slot: string;
    readonly Ordinal: string;
  };
}

/** The valid placeholders. */
const PLACEHOLDERS = [
  '.Service.ID',
  '.Service.Name',
  '.Service.Labels',
  '.Node.ID',
  '.Node.Hostname',
  '.Node.Platform.OS',
  '.Node.Platform.Architecture',
  '.Task.ID',
  '.Task.Name',
  '.Task.Slot',
  '.Task.Ordinal',
];

/** What a node knows only when it creates the task. Only the values of variables can refer to it. */
export interface StartFacts {
  readonly hostname: string;
  readonly taskAddress: string;
  readonly nodeAddress: string;
  /** The node's port for a target port; undefined if none is published in host mode. */
  port(target: number, protocol: PortProtocol): number | undefined;
}

const START_PLACEHOLDERS = ['.Task.Hostname', '.Task.Address', '.Node.Address'];

const ANY_START: StartFacts = { hostname: 'host', taskAddress: '::1', nodeAddress: '::1', port: () => 1 };

const ROOTS = ['Service', 'Node', 'Task'];

const FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  // Docker's order: the separator, then what to join.
  join: ([separator = '', ...parts], _fail, spend) => {
    spend(String(separator).length * parts.length);
    return parts.map(String).join(String(separator));
  },
};

/** A dummy task for validating templates. */
const ANY_TASK: TaskTemplateData = {
  Service: { ID: 'id', Name: 'name', Labels: {} },
  Node: { ID: 'id', Hostname: 'host', Platform: { OS: 'linux', Architecture: 'x86_64' } },
  Task: { ID: 'id', Name: 'name', Slot: '1', Ordinal: '0' },
};

/** Whether the text holds a placeholder. */
export function isTemplate(text: string): boolean {
  return text.includes('{{');
}

/** Whether the text refers to swarmd's data. A subpath is a template only then. */
export function hasPlaceholder(text: string): boolean {
  return /\{\{-?\s*\.(?:Service|Node|Task)\./.test(text);
}

/** What templates read of a task. */
export type TemplatedTask = Pick<Task, 'serviceAnnotations' | 'slot' | 'firstOrdinal'> &
  Readonly<Record<'id' | 'serviceId' | 'nodeId', string>>;

/** `service.slot.taskID`, or `service.nodeID.taskID` for a task of a global service. */
export function taskName(task: TemplatedTask): string {
  return `${task.serviceAnnotations.name}.${placeOf(task)}.${task.id}`;
}

/** The template data of a task on a node. */
export function taskTemplateData(
  task: TemplatedTask,
  node: {
    readonly hostname: string;
    readonly platform: { readonly os: string; readonly architecture: string };
  },
): TaskTemplateData {
  const { name, labels } = task.serviceAnnotations;
  const { os, architecture } = node.platform;
  return {
    Service: { ID: task.serviceId, Name: name, Labels: labels },
    Node: { ID: task.nodeId, Hostname: node.hostname, Platform: { OS: os, Architecture: architecture } },
    Task: { ID: task.id, Name: taskName(task), Slot: placeOf(task), Ordinal: String(taskOrdinal(task)) },
  };
}

class TemplateProblem extends Error {}

/**
 * The work, in characters, that templates may still do together. Each also gets a step for every character of its own,
 * so that the cost of a spec grows no faster than its size.
 */
export interface TemplateBudget {
  left: number;
}

/** Validation has no labels and no payloads, so only the template itself can be large. */
const VALIDATION_BUDGET = 8 * 1024;
/** For all settings of a container. */
export const SETTINGS_BUDGET = 1024 * 1024;
/** For all its secrets and configs. */
export const FILES_BUDGET = 32 * 1024 * 1024;

/** Expands `text`. An error names the invalid placeholder. */
export function expandTemplate(
  text: string,
  data: TaskTemplateData,
  functions: Readonly<Record<string, TemplateFunction>> = {},
  budget: TemplateBudget = { left: data.Service === ANY_TASK.Service ? VALIDATION_BUDGET : SETTINGS_BUDGET },
): Result<string> {
  if (!isTemplate(text)) return ok(text);
  const parsed = parseTemplate(text);
  if (!parsed.ok) return parsed;
  const fail = (why: string): never => {
    throw new TemplateProblem(why);
  };
  budget.left += STEP_COST * text.length;
  const spend = (characters: number): void => {
    budget.left -= characters;
    if (budget.left < 0) fail('it takes too much work or text; repeat less in it');
  };
  const member = (value: object, name: string): unknown => {
    if (Object.hasOwn(value, name)) return (value as Record<string, unknown>)[name];
    if (value === data.Service.Labels) {
      return data.Service === ANY_TASK.Service ? '' : fail(`the service has no label '${name}'`);
    }
    return fail(
      `unknown placeholder field '${name}'; valid placeholders are ${PLACEHOLDERS.join(', ')}, and in variables ${START_PLACEHOLDERS.join(', ')}`,
    );
  };
  try {
    return ok(
      runTemplate(parsed.value, { data, functions: { ...FUNCTIONS, ...functions }, member, fail, spend }),
    );
  } catch (error) {
    if (error instanceof TemplateProblem) return refuse(error.message);
    throw error;
  }
}

/** Returns what is wrong with a template, or null if it is valid. */
export function templateProblem(text: string): string | null {
  const result = expandTemplate(text, ANY_TASK);
  return result.ok ? null : result.reason;
}

/** Expands the value of a variable, which may also refer to `facts`. */
export function expandVariableTemplate(
  text: string,
  data: TaskTemplateData,
  facts: StartFacts,
  budget?: TemplateBudget,
): Result<string> {
  if (!isTemplate(text)) return ok(text);
  const whole = {
    ...data,
    Node: { ...data.Node, Address: facts.nodeAddress },
    Task: { ...data.Task, Hostname: facts.hostname, Address: facts.taskAddress },
  };
  const port: TemplateFunction = ([target, protocol = 'tcp', ...rest], fail) => {
    if (typeof target !== 'number' || rest.length > 0 || !isProtocol(protocol))
      return fail('port takes a target port and an optional protocol: {{port 80}} or {{port 53 "udp"}}');
    return (
      facts.port(target, protocol) ?? fail(`the service publishes no port ${target}/${protocol} in host mode`)
    );
  };
  return expandTemplate(text, whole, { port }, budget);
}

function isProtocol(value: unknown): value is PortProtocol {
  return value === 'tcp' || value === 'udp' || value === 'sctp';
}

/** Like {@link templateProblem}, for the value of a variable. Without `port`, every port counts as published. */
export function variableTemplateProblem(text: string, port?: StartFacts['port']): string | null {
  const result = expandVariableTemplate(text, ANY_TASK, port ? { ...ANY_START, port } : ANY_START);
  return result.ok ? null : result.reason;
}

/** Whether a variable's value refers to {@link StartFacts}, even in a branch that few tasks take. */
export function usesStartFacts(value: string): boolean {
  if (!isTemplate(value) || variableTemplateProblem(value) !== null) return false;
  const isNamed = /\.Task\.Hostname\b|\.(?:Task|Node)\.Address\b|(?:\{\{-?|\()\s*port\s+\d/.test(value);
  return isNamed || templateProblem(value) !== null;
}

/** Like {@link templateProblem}, for the payload of a secret or config. */
export function payloadTemplateProblem(text: string): string | null {
  const unknown = (): string => '';
  const result = expandTemplate(text, ANY_TASK, { secret: unknown, config: unknown, env: unknown });
  return result.ok ? null : result.reason;
}

/**
 * Whether a variable's value has braces that are meant for another program, such as `{{ year }}`, and so reaches the
 * task as it is. A valid template is expanded, and an invalid one that refers to swarmd's data is an error.
 */
export function hasPlainBraces(value: string): boolean {
  return isTemplate(value) && variableTemplateProblem(value) !== null && !mentionsPlaceholder(value);
}

/** Whether an action has a field of `.Service`, `.Node` or `.Task`, or one that resembles a placeholder. */
function mentionsPlaceholder(text: string): boolean {
  const actions = text.split('{{').slice(1);
  return actions.some((action) =>
    [...(action.split('}}', 1)[0] ?? '').matchAll(/(?<![\w.)\]])\.(\w+)(\.\w+)?/g)].some(
      ([, root = '', member]) =>
        member === undefined ? ROOTS.includes(root) : nearestName(root, ROOTS) !== null,
    ),
  );
}
