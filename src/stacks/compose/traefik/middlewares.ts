/** Reads a list of middlewares into the steps that a request takes. What is not understood closes the route. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { WrittenOption } from '../../../model/routes/parse-options.ts';
import { type GuardContext, GUARDS } from './guards.ts';
import { headerOptions } from './headers.ts';
import {
  isFalse,
  isTrue,
  type Labelled,
  listOf,
  note,
  type Remark,
  type Section,
  sectionsNamed,
  valueOf,
  warning,
} from './labels.ts';
import { compileGoPattern, fixedStart, isPrefixShape, type Pattern } from './patterns.ts';

export interface PatternStep {
  /** A redirect's pattern is about the URL, and a replacement's about the path. */
  readonly kind: 'redirect' | 'replace';
  readonly section: Section;
  readonly pattern: Pattern;
  readonly replacement: string;
  readonly isPermanent: boolean;
  /** The paths at which its effect may change. */
  readonly paths: readonly string[];
}

export type Step =
  | {
      readonly kind: 'options';
      readonly options: readonly WrittenOption[];
      readonly remarks: readonly Remark[];
    }
  /** `reason` says what to do, too. */
  | { readonly kind: 'close'; readonly reason: string }
  /** Sends plain requests to HTTPS. */
  | { readonly kind: 'upgrade' }
  | { readonly kind: 'hosts'; readonly section: Section; readonly hosts: readonly string[] }
  | { readonly kind: 'strip'; readonly paths: readonly string[] }
  | { readonly kind: 'prefix'; readonly prefix: string }
  | PatternStep;

const CHAIN_DEPTH_MAX = 10;
const STEPS_MAX = 200;

export class Middlewares {
  readonly #all: readonly Labelled[];
  readonly #context: GuardContext;
  readonly #read = new Map<Section, readonly Step[]>();

  constructor(all: readonly Labelled[], context: GuardContext) {
    this.#all = all;
    this.#context = context;
  }

  isUsed(section: Section): boolean {
    return this.#read.has(section);
  }

  stepsOf(references: readonly string[], depth = 0): readonly Step[] {
    const steps = references.flatMap((reference) => this.#stepsOfOne(reference, depth));
    return steps.length > STEPS_MAX ? [{ kind: 'close', reason: 'it has too many middlewares' }] : steps;
  }

  #stepsOfOne(reference: string, depth: number): readonly Step[] {
    const close = (problem: string): Step[] => [
      { kind: 'close', reason: `middleware "${reference}" ${problem}` },
    ];
    const sections = sectionsNamed(this.#all, 'http.middlewares', reference);
    const [section] = sections;
    if (section === undefined)
      return close(
        'is not defined in these files; define it in labels, or write the route with its guards in x-routes',
      );
    const values = ({ fields }: Section): object =>
      Object.fromEntries(Array.from(fields, ([field, { value }]) => [field, value]));
    const types = new Set(Array.from(section.fields.keys(), (field) => field.replace(/\..*/s, '')));
    const [type = ''] = types;
    let steps = this.#read.get(section);
    if (sections.some((other) => !deepEqual(values(other), values(section))))
      steps = close('has different definitions on several services; keep one');
    else if (types.size > 1)
      steps = close(`is both ${[...types].join(' and ')}; make one middleware of each`);
    else if (depth > CHAIN_DEPTH_MAX) steps = close('is a chain that contains itself');
    if (steps === undefined) {
      this.#read.set(section, close('is a chain that contains itself'));
      const own = below(section, type);
      const read =
        type === 'chain'
          ? this.stepsOf(listOf(own, 'middlewares'), depth + 1)
          : stepsOfType(type, own, this.#context);
      steps = typeof read === 'string' ? close(read) : read;
      if (type === 'chain' && listOf(own, 'middlewares').length === 0) steps = close('lists no middlewares');
    }
    for (const one of sections) this.#read.set(one, steps);
    return steps;
  }
}

/** The section with its fields named without the type. */
function below(section: Section, type: string): Section {
  const fields = Array.from(
    section.fields,
    ([field, label]) =>
      [field.slice(type.length + 1), { ...label, key: label.key.slice(type.length + 1) }] as const,
  );
  return { ...section, fields: new Map(fields) };
}

/** The steps, or why the route must be closed. */
function stepsOfType(type: string, section: Section, context: GuardContext): readonly Step[] | string {
  const guard = GUARDS.get(type)?.(section, context);
  if (guard !== undefined) return guard.ok ? [{ kind: 'options', ...guard.value }] : guard.reason;
  const only = (remark: typeof note, text: string, ...options: WrittenOption[]): Step[] => [
    { kind: 'options', options, remarks: [remark(section, `middleware "${section.name}": ${text}`)] },
  ];
  switch (type) {
    case 'headers':
      return headerSteps(section);
    case 'compress':
      if (isFalse(valueOf(section, ''))) return [];
      if (section.fields.has('')) return [{ kind: 'options', options: [['compress', 'on']], remarks: [] }];
      return only(note, 'the router chooses what it compresses', ['compress', 'on']);
    case 'redirectscheme':
      return valueOf(section, 'scheme')?.toLowerCase() === 'https'
        ? [{ kind: 'upgrade' }]
        : 'redirects to a scheme other than https; write the route in x-routes';
    case 'redirectregex':
    case 'replacepathregex':
      return patternSteps(
        type === 'redirectregex' ? 'redirect' : 'replace',
        section,
        valueOf(section, 'regex'),
      );
    case 'replacepath':
      return patternSteps('replace', section, '^.*$');
    case 'stripprefix':
    case 'stripprefixregex': {
      const paths = listOf(section, type === 'stripprefix' ? 'prefixes' : 'regex');
      const isPlain = type === 'stripprefix' || paths.every((path) => /^[\w/-]+$/.test(path));
      return isPlain && paths.length > 0
        ? [{ kind: 'strip', paths }]
        : 'has no plain prefixes; list them in stripPrefix';
    }
    case 'addprefix': {
      const prefix = valueOf(section, 'prefix') ?? '';
      return prefix === '' ? 'has no prefix' : [{ kind: 'prefix', prefix: prefix.replace(/^\/?/, '/') }];
    }
    case 'retry':
      return only(note, 'the router repeats requests by its own rules');
    case 'contenttype':
      return only(note, 'the router never guesses a Content-Type');
    case 'errors':
      return only(warning, `routes do not support errors, so it is left out${signInAdvice(section)}`);
    case 'circuitbreaker':
    case 'grpcweb':
      return only(warning, `routes do not support ${type}, so it is left out`);
    default:
      return `is of the type ${type}, which routes do not have; remove it, or write the route with its guards in x-routes`;
  }
}

/** One of oauth2-proxy's recipes shows its sign-in page as an error page. The other needs no such page. */
function signInAdvice(section: Section): string {
  return /\/(?:sign_in|oauth2\/start)\b/.test(valueOf(section, 'query') ?? '')
    ? ', and visitors get 401 without a sign-in page; start oauth2-proxy with --upstream=static://202, and give forwardAuth its root in place of /oauth2/auth, as in http://oauth2-proxy:4180/'
    : '';
}

function headerSteps(section: Section): Step[] {
  const hosts = listOf(section, 'allowedhosts').map((host) => host.toLowerCase());
  const upgrades = ['sslredirect', 'ssltemporaryredirect'].some((field) => isTrue(valueOf(section, field)));
  return [
    ...(hosts.length > 0 ? [{ kind: 'hosts', section, hosts } as const] : []),
    ...(upgrades ? [{ kind: 'upgrade' } as const] : []),
    { kind: 'options', ...headerOptions(section) },
  ];
}

function patternSteps(kind: PatternStep['kind'], section: Section, regex = ''): Step[] | string {
  const replacement = valueOf(section, 'replacement') ?? valueOf(section, 'path') ?? '';
  const pattern = compileGoPattern(regex);
  if (pattern === null || regex === '' || (replacement === '' && kind === 'redirect'))
    return 'needs a valid regex and a replacement';
  const shapes = pattern.shapes?.map((shape) =>
    kind === 'redirect' ? shape.replace(/^(?:[^/]*:\/\/)?[^/]*/, '') : shape,
  );
  if (shapes?.every((shape) => isPrefixShape(shape) && /^(?:\/|$)/.test(fixedStart(shape))) === true) {
    const isPermanent = isTrue(valueOf(section, 'permanent'));
    return [{ kind, section, pattern, replacement, isPermanent, paths: shapes.map(fixedStart) }];
  }
  if (kind === 'redirect' && /^\$\{?1\}?\/$/.test(replacement)) {
    const message = `middleware "${section.name}": routes do not add a final slash, so it is left out`;
    return [{ kind: 'options', options: [], remarks: [warning(section, message)] }];
  }
  const option = kind === 'redirect' ? 'redirect' : 'rewrite';
  return `has a pattern that is no prefix of the path; write routes with the option ${option} in x-routes`;
}
