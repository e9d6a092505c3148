// A pdh.dll with constant values, because Wine's has none of the counters. It uses MinGW's headers, so it
// checks the structure layouts and the buffer protocol independently of the Rust bindings.

#include <windows.h>

#include <pdh.h>
#include <pdhmsg.h>
#include <wchar.h>

#define INSTANCES 3
#define NAME_LENGTH 16

PDH_FUNCTION PdhOpenQueryW(LPCWSTR source, DWORD_PTR data, PDH_HQUERY *query) {
    *query = (PDH_HQUERY)1;
    return ERROR_SUCCESS;
}

PDH_FUNCTION PdhCloseQuery(PDH_HQUERY query) { return ERROR_SUCCESS; }

PDH_FUNCTION PdhCollectQueryData(PDH_HQUERY query) { return ERROR_SUCCESS; }

// The handle of a counter is a copy of its path.
PDH_FUNCTION PdhAddEnglishCounterW(PDH_HQUERY query, LPCWSTR path, DWORD_PTR data, PDH_HCOUNTER *counter) {
    if (wcscmp(path, L"\\Processor Information(*)\\% C3 Time") == 0) return PDH_CSTATUS_NO_COUNTER;

    *counter = _wcsdup(path);
    return ERROR_SUCCESS;
}

PDH_FUNCTION PdhGetRawCounterArrayW(PDH_HCOUNTER counter, LPDWORD size, LPDWORD count,
                                    PPDH_RAW_COUNTER_ITEM_W items) {
    LPCWSTR path = counter;
    if (wcsstr(path, L"\\% C2 Time")) return PDH_NO_DATA;

    LPCWSTR names[INSTANCES] = {L"", L"invalid", L"_Total"};
    if (wcsstr(path, L"\\Processor Information(*)\\")) names[0] = L"0,0";
    if (wcsstr(path, L"\\LogicalDisk(*)\\")) names[0] = L"C:";
    if (wcsstr(path, L"\\Network Interface(*)\\")) names[0] = L"R\u00e9seau";
    *count = wcsstr(path, L"\\System\\") ? 1 : INSTANCES;

    DWORD capacity = *size;
    *size = *count * (sizeof(*items) + NAME_LENGTH * sizeof(WCHAR));
    if (capacity < *size) return PDH_MORE_DATA;

    // The names follow the items in the buffer.
    for (DWORD index = 0; index < *count; index++) {
        items[index].szName = wcscpy((LPWSTR)(items + *count) + index * NAME_LENGTH, names[index]);
        items[index].RawValue.CStatus = index == 1 ? PDH_CSTATUS_INVALID_DATA : PDH_CSTATUS_VALID_DATA;
        items[index].RawValue.FirstValue = 8000000000;
        items[index].RawValue.SecondValue = 2048;
    }
    return ERROR_SUCCESS;
}
