/** `--format` templates: the subset of Go templates in src/base/template.ts, with Docker's field names. */
import { SwarmdError } from '../../base/errors.ts';
import { parseTemplate, templateTokens } from '../../base/template-parse.ts';
import { runTemplate } from '../../base/template.ts';
import { dockerField } from './docker-fields.ts';

function templateError(template: string, why: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', `the template "${template}" cannot be used: ${why}`);
}

/** Renders `template` with `data`. Throws INVALID_ARGUMENT for a malformed template or an unknown field. */
export function renderTemplate(template: string, data: unknown, isRow = false): string {
  const unescaped = template.replaceAll('\\t', '\t').replaceAll('\\n', '\n');
  const parsed = parseTemplate(unescaped);
  if (!parsed.ok) throw templateError(template, parsed.reason);
  const fail = (why: string): never => {
    throw templateError(template, why);
  };
  return runTemplate(parsed.value, {
    data,
    fail,
    member(value, name) {
      const found = memberKey(value, name);
      if (found !== undefined) return (value as Record<string, unknown>)[found];
      const docker = dockerField(value, name);
      if (docker !== undefined) return docker;
      // A listing's row has no optional fields, so an unknown one is a typo.
      const known =
        value === data && (isRow || Object.values(value).every((member) => typeof member !== 'object'));
      return known ? fail(`there is no field "${name}"; known: ${Object.keys(value).join(', ')}`) : undefined;
    },
  });
}

/** The field names a template uses at its top level: `{{.ID}} {{.Name}}` gives ID and Name. */
export function templateFields(template: string): string[] {
  return [
    ...new Set(
      templateTokens(template).flatMap((token) =>
        [...token.matchAll(/\.([A-Za-z_]\w*)/g)].map((m) => m[1] ?? ''),
      ),
    ),
  ];
}

function memberKey(value: object, name: string): string | undefined {
  if (Object.hasOwn(value, name)) return name;
  const lower = name.toLowerCase();
  return Object.keys(value).find((key) => key.toLowerCase() === lower);
}
