/** What Waybill's own packages share. It is not for applications, and any release may change it. */
package waybill.internal;
