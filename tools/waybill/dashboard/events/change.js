// Retry and cancel by hand. Nothing is changed before the page has said how many events it is about.

import { ask } from "./api.js";
import { openDialog } from "./dialog.js";
import { h, setText } from "./dom.js";
import { t } from "./texts.js";

const kNamed = 5; // events at most

/** How many events there are to change. A relay may fail retried events again at once: the work must have an end. */
async function bound(verb, answer, subscription) {
  if (!answer.more) return answer.changed;
  const { by_status: now, subscriptions } = await ask("stats");
  const its = subscriptions?.find(({ name }) => name === subscription)?.figures;
  if (its) return its.retrying + its.dead + (verb === "cancel" ? its.waiting : 0);
  return now.failed + (verb === "cancel" ? now.pending : 0);
}

/** The server does a part at a time. Answers how many were changed. */
async function change(verb, target, most, told) {
  let changed = 0;
  let answer;
  do {
    answer = await ask(verb, { body: target });
    changed += answer.changed;
    told(changed);
  } while (answer.more && changed < most);
  return changed;
}

const names = (numbers) => [...numbers.slice(0, kNamed), ...(numbers.length > kNamed ? ["…"] : [])].join(", ");

function questionOf(verb, { changed: n, more, refused }) {
  const left = names(refused.map((one) => `${one.event_no} (${one.reason})`));
  const question = n === 0 ? t(`${verb}_none`) : t(more ? `${verb}_question_more` : `${verb}_question`, { n });
  return left ? `${question} ${t("left_out", { names: left })}` : question;
}

/**
 * `target`: {event_no: […]} or {filter: {…}}. Calls `done(text)` when events were changed. `group`: {name, count},
 * where the target is one.
 */
export function confirmChange(verb, target, done, group) {
  const isFinal = verb === "cancel";
  const question = h("p", { id: "question", role: "status" }, t("counting"));
  const reason = h("input", { id: "reason", maxlength: 200, autocomplete: "off" });
  const go = h("button", { class: isFinal ? "danger" : "primary", disabled: true }, t(`${verb}_title`));
  const about = target.event_no ? names(target.event_no) : group?.name;
  const subscription = target.subscription ?? target.filter?.subscription;
  const content = [
    question,
    subscription && h("p", { class: "wrap" }, t("only_for", { name: subscription })),
    about && h("p", { class: "code wrap" }, about),
    isFinal && !subscription && [h("label", { for: "reason" }, t("reason_why")), reason],
  ];
  const { back, fail } = openDialog(t(`${verb}_title`), content, go, submit);
  let most = 0;

  async function submit() {
    const whole = reason.value.trim() ? { ...target, reason: reason.value.trim() } : target;
    const told = (n) => setText(question, t("changed_so_far", { n }));
    done(t(`${verb}_done`, { n: await change(verb, whole, most, told) }));
  }

  async function prepare() {
    const answer = await ask(verb, { body: { ...target, dry_run: true } });
    if (group && answer.more) Object.assign(answer, { changed: group.count, more: false });
    most = await bound(verb, answer, subscription);
    setText(question, questionOf(verb, answer));
    if (!answer.more) setText(go, t(`${verb}_go`, { n: most }));
    go.disabled = most === 0;
    (most === 0 ? back : go).focus();
  }
  prepare().catch(fail);
}
