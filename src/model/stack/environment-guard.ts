/**
 * Decides whether a deployment would replace one environment with another, or one application with another (ADR 174).
 * Invariant: what is unknown on either side is no difference, so a stack of an earlier release deploys as before.
 */
import { basename, dirname } from 'node:path/posix';
import { deepEqual } from '../../base/deep-equal.ts';
import { isSameRepository, repositoryName } from '../follow/git-names.ts';
import { refText, type SourceSpec } from '../follow/source.ts';
import { repositoryOf } from '../image-reference.ts';
import type { ServiceSpec } from '../spec.ts';
import { commandMark } from '../volumes/data-use.ts';
import type { DeployedFrom, Program } from './objects.ts';

/** What a stack runs, or what a command would deploy. */
export interface Side extends DeployedFrom {
  readonly isFollowed: boolean;
  /** The caller's own files from which a followed stack got its variables. */
  readonly valueFiles?: readonly string[];
  readonly services?: readonly Program[];
  /** The names of the shell's variables. Set only if the command reads no file of variables. */
  readonly shellOnly?: readonly string[];
}

export interface Difference {
  readonly deployed: string;
  readonly next: string;
}

export interface Comparison {
  readonly differences: readonly Difference[];
  /** `other-repository` is another application that the stack follows. */
  readonly kind: 'same-application' | 'other-application' | 'other-repository';
}

export const MISSING_DOT_ENV: Difference = { deployed: '.env', next: 'no .env' };

export const KEPT_VALUES: Difference = {
  deployed: 'the values that the stack keeps',
  next: 'those on this machine',
};
/** The clones of one repository differ in nothing else, so this counts only if a password would be replaced. */
export const OTHER_DIRECTORY: Difference = { deployed: 'another directory', next: 'this directory' };

/** The variables that came from a `.env` which is now missing, and that the shell does not set either. */
export function lostVariables({ dotEnv = [] }: Side, { shellOnly }: Side): string[] {
  return dotEnv.filter((name) => shellOnly?.includes(name) === false);
}

export function followedSide({ url, branch, tag, composeFiles, envFiles }: SourceSpec): Side {
  return { isFollowed: true, repository: url, ref: { branch, tag }, composeFiles, envFiles };
}

export function programOf(spec: ServiceSpec, isBuilt = false): Program {
  const image = basename(repositoryOf(spec.task.container.image));
  return { service: spec.name, command: commandMark(spec), ...(!isBuilt && { image }) };
}

export function compareSides(deployed: Side, next: Side): Comparison {
  const isOtherApplication = isOther(deployed, next);
  const both = (describe: (side: Side) => string): Difference[] => [
    { deployed: describe(deployed), next: describe(next) },
  ];
  const lists = (key: 'composeFiles' | 'envFiles' | 'valueFiles', none: string): Difference[] =>
    deployed[key] === undefined || next[key] === undefined || deepEqual(deployed[key], next[key])
      ? []
      : both((side) => side[key]?.join(' + ') || none);
  // The two ways name their files differently. A first commit has a check of its own, in takeover.ts.
  const isSameWay = deployed.isFollowed === next.isFollowed;
  const differences = [
    ...(deployed.isFollowed && !next.isFollowed
      ? [{ deployed: 'the commits of its repository', next: 'the files on this machine' }]
      : []),
    ...(isOtherApplication ? applicationDifference(deployed, next) : []),
    ...(isOtherRef(deployed, next) ? both(({ ref }) => (ref ? refText(ref) : '')) : []),
    ...(isSameWay || isNamesake(deployed, next) ? lists('composeFiles', 'the default compose files') : []),
    ...(isSameWay ? lists('envFiles', 'no --env-file') : []),
    ...(lostVariables(deployed, next).length > 0 ? [MISSING_DOT_ENV] : []),
    ...lists('valueFiles', 'values from no file'),
  ];
  if (!isOtherApplication) return { differences, kind: 'same-application' };
  const followsOther = deployed.isFollowed && isSameOrigin(deployed, next) === false;
  return { differences, kind: followsOther ? 'other-repository' : 'other-application' };
}

/**
 * @param replaced the values that the deployment would replace.
 * @param isNamed whether the command names the stack, so that no directory or file has chosen it.
 */
export function verdictOf(
  { differences, kind }: Comparison,
  replaced: readonly string[],
  isNamed: boolean,
): 'deploy' | 'confirm' | 'needs-name' {
  if (differences.length === 0) return 'deploy';
  return !isNamed && (kind !== 'same-application' || replaced.length > 0) ? 'needs-name' : 'confirm';
}

function isOtherRef({ ref: deployed, isFollowed }: Side, { ref: next, ...side }: Side): boolean {
  if (deployed === undefined || next === undefined) return false;
  // Scripts move a stack from release to release. A tag such as `staging`, or a second pattern, is an environment.
  const tags = [deployed.tag, next.tag];
  if (tags.every((tag) => /[\d*]/.test(tag)) && tags.some((tag) => !tag.includes('*'))) return false;
  // A checkout does not say which branch is the default, or which tag it is at.
  if (isFollowed !== side.isFollowed && (deployed.branch === '' || next.branch === '')) return false;
  return !deepEqual(deployed, next);
}

function isSameOrigin({ repository: deployed }: Side, { repository: next }: Side): boolean | undefined {
  return deployed === undefined || next === undefined ? undefined : isSameRepository(deployed, next);
}

function isOther(deployed: Side, next: Side): boolean {
  const isSame = isSameOrigin(deployed, next);
  if (isSame === true) return isNamesake(deployed, next);
  if (deployed.directory !== undefined && deployed.directory === next.directory) return false;
  if (isSame === undefined) return hasOtherServices(deployed, next);
  // A fork or a mirror has the same name. A followed stack would take its commits from there, though.
  const isFork = repositoryName(deployed.repository ?? '') === repositoryName(next.repository ?? '');
  return !isFork || (deployed.isFollowed && next.isFollowed) || hasOtherServices(deployed, next);
}

/** In one repository, `blog/deploy` and `shop/deploy` both give the name `deploy`. */
function isNamesake({ composeFiles: deployed = [] }: Side, { composeFiles: next = [] }: Side): boolean {
  if (deployed[0] === undefined || next[0] === undefined) return false;
  const [first, second] = [dirname(deployed[0]), dirname(next[0])];
  return first !== second && basename(first) === basename(second);
}

/** A new release keeps the names of its images, and at least one of its commands. */
function hasOtherServices({ services: deployed = [] }: Side, { services: next = [] }: Side): boolean {
  if (deployed.length === 0 || next.length === 0) return false;
  const before = new Map(deployed.map((one) => [one.service, one]));
  const pairs = next.flatMap((now) => {
    const old = before.get(now.service);
    return old === undefined ? [] : { old, now };
  });
  return (
    pairs.some(({ old, now }) => now.image !== undefined && old.image !== now.image) ||
    pairs.every(({ old, now }) => old.command !== now.command)
  );
}

function applicationDifference(deployed: Side, next: Side): Difference[] {
  const isSame = isSameOrigin(deployed, next);
  // The paths of the compose files show it.
  if (isSame === true) return [];
  if (isSame === undefined && deployed.directory === undefined)
    return [{ deployed: 'other services or images', next: 'the files in this directory' }];
  return isSame === false
    ? [{ deployed: deployed.repository ?? '', next: next.repository ?? '' }]
    : [{ deployed: 'another directory, with other services or images', next: 'this directory' }];
}
